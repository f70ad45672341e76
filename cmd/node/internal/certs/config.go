package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"slices"
)

// Side selects one of a member's two sets of TLS flags: those for clients, or those for peers.
type Side string

// The sides of a member.
const (
	Client Side = "client"
	Peer   Side = "peer"
)

// flag returns the name of a TLS flag on this side. name is the name of the peer flag without its prefix "peer-".
func (s Side) flag(name string) string {
	if s == Peer || name == "crl-file" || name == "cert-allowed-hostname" {
		return string(s) + "-" + name
	}
	return name
}

// Flags are the TLS flags of one side. node.TLSConfig exports the fields.
type Flags struct {
	// CertFile and KeyFile are the certificate chain and the private key that listeners present, in PEM.
	CertFile, KeyFile string
	// ClientCertFile and ClientKeyFile, if set, replace CertFile and KeyFile for outgoing connections. A member makes such
	// connections only to its peers.
	ClientCertFile, ClientKeyFile string
	// TrustedCAFile contains the CAs that verify the certificate of the other end. Setting it implies ClientCertAuth.
	// CRLFile lists revoked certificates.
	TrustedCAFile, CRLFile string
	// ClientCertAuth makes callers present a certificate. Without TrustedCAFile, that certificate is verified against the
	// system's CAs.
	ClientCertAuth bool
	// AllowedCNs or AllowedHostnames, if not empty, admit only certificates with one of these names.
	AllowedCNs, AllowedHostnames []string
	// SkipClientSANVerification turns off the check, on the peer port and the metrics port, that a caller's certificate
	// covers the address from which the caller connects.
	SkipClientSANVerification bool
	// AutoTLS creates a self-signed certificate if CertFile is empty. Peers are not verified then.
	AutoTLS bool
}

// VerifiesClients reports whether callers must present a certificate. As in etcd, a CA file implies it.
func (f Flags) VerifiesClients() bool { return f.ClientCertAuth || f.TrustedCAFile != "" }

func (f Flags) selfSigned() bool { return f.AutoTLS && f.CertFile == "" }

// Config holds all TLS settings of one side of a member: the side for clients, or the side for peers.
type Config struct {
	Flags
	Protocol
	Side Side
	// Listen and Advertise are the side's URLs, with and without TLS.
	Listen, Advertise []url.URL
	// Metrics and Debug are the URLs in Listen that serve metrics or debug pages instead of the API.
	Metrics, Debug []url.URL
	// AutoDir and AutoYears are the directory and the validity of a self-signed certificate.
	AutoDir   string
	AutoYears uint
	// ServerName, if set, is the name for which the certificate of a dialed peer must be valid, instead of the host in the
	// peer's URL.
	ServerName string
	Resolver   Resolver
}

// IsTLS reports whether the scheme of u asks for TLS.
func IsTLS(u url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" }

func (c *Config) listensWithTLS() bool { return slices.ContainsFunc(c.Listen, IsTLS) }

// inUse reports whether any handshake can need the TLS files of c, which are either those for clients or those for
// peers. That is always true for the peer files, because a member may have to dial a peer with TLS even if it does not
// listen with TLS itself.
func (c *Config) inUse() bool { return c.Side == Peer || c.listensWithTLS() }

// dropsChecks reports whether the flags that verify peers are ignored because of --peer-auto-tls. The member's own
// self-signed certificate could not pass such a verification.
func (c *Config) dropsChecks() bool {
	return c.Side == Peer && c.selfSigned() && c.hasChecks() &&
		(c.listensWithTLS() || slices.ContainsFunc(c.Advertise, IsTLS))
}

// Enforced returns the flags that take effect. As in etcd, --peer-auto-tls overrides the other peer flags.
func (c *Config) Enforced() Flags {
	if c.dropsChecks() {
		return Flags{AutoTLS: true}
	}
	return c.Flags
}

// Validate returns an error for flags that are incomplete or contradict each other, unless those flags are not used. It
// reads no file.
func (c *Config) Validate() error {
	flag := c.Side.flag
	secure := slices.IndexFunc(c.Listen, IsTLS)
	switch {
	case secure >= 0 && c.CertFile == "" && !c.AutoTLS:
		u, purpose := c.Listen[secure], string(c.Side)
		if slices.Contains(c.Metrics, u) {
			purpose = "metrics secure" // the wording of etcd's error
		} else if slices.Contains(c.Debug, u) {
			purpose = "debug"
		}
		return fmt.Errorf("%s TLS key/cert (--%s, --%s) must be provided for %s url %s with HTTPS scheme",
			c.Side, flag("cert-file"), flag("key-file"), purpose, &u)
	case c.inUse() && (c.CertFile == "") != (c.KeyFile == ""):
		return fmt.Errorf("--%s=%q and --%s=%q must both be present", flag("cert-file"), c.CertFile,
			flag("key-file"), c.KeyFile)
	case c.inUse() && c.CertFile != "" && (c.ClientCertFile == "") != (c.ClientKeyFile == ""):
		return fmt.Errorf("--%s=%q and --%s=%q must both be present or both absent", flag("client-cert-file"),
			c.ClientCertFile, flag("client-key-file"), c.ClientKeyFile)
	case secure >= 0 && !c.selfSigned() && len(c.AllowedCNs) > 0 && len(c.AllowedHostnames) > 0:
		return fmt.Errorf("%s and --%s are mutually exclusive (cns=%q, hostnames=%q)", c.allowedCNSetting(),
			flag("cert-allowed-hostname"), c.AllowedCNs, c.AllowedHostnames)
	case c.selfSigned() && c.AutoYears == 0:
		return fmt.Errorf("--self-signed-cert-validity must be at least 1 with --%s", flag("auto-tls"))
	}
	return nil
}

// hasChecks reports whether any flag asks to verify the other end.
func (c *Config) hasChecks() bool { return c.VerifiesClients() || c.restriction() != "" }

// restriction names a setting that rejects some verified certificates, or returns "" if there is none.
func (c *Config) restriction() string {
	switch {
	case c.CRLFile != "":
		return "--" + c.Side.flag("crl-file")
	case len(c.AllowedCNs) > 0:
		return c.allowedCNSetting()
	case len(c.AllowedHostnames) > 0:
		return "--" + c.Side.flag("cert-allowed-hostname")
	}
	return ""
}

func (c *Config) allowedCNSetting() string {
	if c.Side == Client {
		return "client-transport-security.allowed-cn" // this setting exists only in the configuration file
	}
	return "--peer-cert-allowed-cn"
}

// Warnings describes valid settings that protect less than they appear to, or that shut callers out.
func (c *Config) Warnings() (all []string) {
	flag := c.Side.flag
	if c.AutoTLS && !c.selfSigned() {
		all = append(all, fmt.Sprintf("--%s is ignored, because --%s is given", flag("auto-tls"), flag("cert-file")))
	}
	switch systemCAs := c.ClientCertAuth && c.TrustedCAFile == "" && c.listensWithTLS(); {
	case c.dropsChecks():
		all = append(all, "--peer-auto-tls turns off --peer-trusted-ca-file, --peer-client-cert-auth, --peer-crl-file "+
			"and --peer-cert-allowed-*: whoever reaches the peer URLs may act as a member; to verify peers, give "+
			"--peer-cert-file and --peer-key-file")
	case c.listensWithTLS() && c.restriction() != "" && !c.VerifiesClients():
		all = append(all, fmt.Sprintf("%s keeps no caller out, because callers are not asked for a certificate; add --%s",
			c.restriction(), flag("trusted-ca-file")))
	case c.listensWithTLS() && c.selfSigned() && c.TrustedCAFile != "":
		all = append(all, "--auto-tls with --trusted-ca-file: clients must present a certificate, unlike in etcd, which "+
			"ignores --trusted-ca-file here; to admit all clients, remove it and --client-cert-auth")
	case systemCAs && c.selfSigned():
		all = append(all, "--auto-tls with --client-cert-auth: clients must present a certificate, which is verified "+
			"against the system CAs, unlike in etcd, which ignores --client-cert-auth here; name your CA with "+
			"--trusted-ca-file, or remove --client-cert-auth")
	case systemCAs:
		all = append(all, fmt.Sprintf("--%s without --%s accepts certificates from every CA that the system trusts",
			flag("client-cert-auth"), flag("trusted-ca-file")))
	}
	for _, u := range c.Listen {
		if !IsTLS(u) && (c.CertFile != "" || c.KeyFile != "" || c.AutoTLS || c.hasChecks()) {
			all = append(all, fmt.Sprintf("the TLS flags do not apply to the %s URL %s: it is not encrypted and checks no "+
				"certificate; use https or unixs", c.Side, &u))
		}
	}
	for _, u := range c.Advertise {
		if c.WrongScheme(u) {
			all = append(all, fmt.Sprintf("the advertised %s URL %s has a port that is served only with the other scheme: "+
				"callers will fail unless a proxy converts between http and https", c.Side, &u))
		}
	}
	return all
}

// WrongScheme reports whether the side listens on the TCP port of u, but never with the scheme of u.
func (c *Config) WrongScheme(u url.URL) bool {
	served := func(scheme string) bool {
		return slices.ContainsFunc(c.Listen, func(l url.URL) bool { return l.Scheme == scheme && l.Port() == u.Port() })
	}
	return !served(u.Scheme) && (u.Scheme == "http" && served("https") || u.Scheme == "https" && served("http"))
}

// Protocol holds the TLS flags that apply to both clients and peers. The zero value means TLS 1.2 or later, with Go's
// default cipher suites.
type Protocol struct {
	MinVersion, MaxVersion string
	CipherSuites           []string
}

// Check refuses unknown and contradictory versions and cipher suites.
func (p Protocol) Check() error {
	_, err := p.tlsConfig()
	return err
}

func (p Protocol) tlsConfig() (*tls.Config, error) {
	lowest, minErr := parseVersion("--tls-min-version", p.MinVersion)
	highest, maxErr := parseVersion("--tls-max-version", p.MaxVersion)
	switch {
	case minErr != nil || maxErr != nil:
		return nil, errors.Join(minErr, maxErr)
	case highest != 0 && lowest > highest:
		return nil, fmt.Errorf("--tls-min-version: min version (%s) is greater than max version (%s)",
			p.MinVersion, p.MaxVersion)
	case lowest == tls.VersionTLS13 && len(p.CipherSuites) > 0:
		return nil, errors.New("--cipher-suites: cipher suites cannot be configured when only TLS1.3 is enabled")
	}
	c := &tls.Config{
		MinVersion: max(lowest, tls.VersionTLS12), MaxVersion: highest,
		SessionTicketsDisabled: true,
		// By default, Go sends small TLS records first, which helps browsers render a page early. For a member, small records
		// would only cost more system calls.
		DynamicRecordSizingDisabled: true,
	}
	for _, name := range p.CipherSuites {
		id, err := parseCipherSuite(name)
		if err != nil {
			return nil, err
		}
		c.CipherSuites = append(c.CipherSuites, id)
	}
	return c, nil
}

func parseVersion(flag, name string) (uint16, error) {
	switch name {
	case "":
		return 0, nil
	case "TLS1.2":
		return tls.VersionTLS12, nil
	case "TLS1.3":
		return tls.VersionTLS13, nil
	}
	return 0, fmt.Errorf("%s: unexpected TLS version %q (must be one of: TLS1.2, TLS1.3)", flag, name)
}

func parseCipherSuite(name string) (uint16, error) {
	if name == "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305" || name == "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305" {
		name += "_SHA256"
	}
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if suite.Name == name {
			return suite.ID, nil
		}
	}
	return 0, fmt.Errorf("--cipher-suites: unexpected TLS cipher suite %q: use IANA names such as "+
		"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", name)
}
