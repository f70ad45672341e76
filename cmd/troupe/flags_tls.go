package main

import (
	"flag"
	"strings"
)

func clientTLSFlags(fs *flag.FlagSet, o *options) {
	c := &o.node.ClientTLS
	fs.StringVar(&c.CertFile, "cert-file", "", "Path to the certificate for https client, metrics and debug URLs.")
	fs.StringVar(&c.KeyFile, "key-file", "", "Path to the private key of --cert-file.")
	fs.StringVar(&c.TrustedCAFile, "trusted-ca-file", "",
		"Path to the CA certificates that verify clients; implies that clients need a certificate.")
	fs.BoolVar(&c.ClientCertAuth, "client-cert-auth", false,
		"Require a client certificate; without --trusted-ca-file the system's CAs verify it.")
	fs.StringVar(&c.CRLFile, "client-crl-file", "", "Path to the list of revoked client certificates, in DER or PEM.")
	fs.Var(namesValue{&c.AllowedHostnames}, "client-cert-allowed-hostname",
		"Accept only client certificates that cover one of these hosts, comma-separated.")
	fs.BoolVar(&c.AutoTLS, "auto-tls", false, "Create a self-signed certificate if --cert-file is not given.")
	fs.StringVar(&c.ClientCertFile, "client-cert-file", "",
		"Checked but not used: unlike etcd's, the JSON gateway needs no client certificate.")
	fs.StringVar(&c.ClientKeyFile, "client-key-file", "", "Path to the private key of --client-cert-file.")
}

func peerTLSFlags(fs *flag.FlagSet, o *options) {
	c := &o.node.PeerTLS
	fs.StringVar(&c.CertFile, "peer-cert-file", "", "Path to the certificate for https peer URLs.")
	fs.StringVar(&c.KeyFile, "peer-key-file", "", "Path to the private key of --peer-cert-file.")
	fs.StringVar(&c.TrustedCAFile, "peer-trusted-ca-file", "",
		"Path to the CA certificates that verify peers; implies that peers need a certificate.")
	fs.BoolVar(&c.ClientCertAuth, "peer-client-cert-auth", false,
		"Require a certificate of peers; without --peer-trusted-ca-file the system's CAs verify it.")
	fs.StringVar(&c.CRLFile, "peer-crl-file", "", "Path to the list of revoked peer certificates, in DER or PEM.")
	fs.Var(namesValue{&c.AllowedCNs}, "peer-cert-allowed-cn",
		"Accept only peer certificates with one of these common names, comma-separated.")
	fs.Var(namesValue{&c.AllowedHostnames}, "peer-cert-allowed-hostname",
		"Accept only peer certificates that cover one of these hosts, comma-separated.")
	fs.BoolVar(&c.SkipClientSANVerification, "peer-skip-client-san-verification", false,
		"Accept peers that connect from an address that their certificate does not name.")
	fs.BoolVar(&c.AutoTLS, "peer-auto-tls", false,
		"Create a self-signed certificate if --peer-cert-file is not given; peers are not verified then.")
	fs.StringVar(&c.ClientCertFile, "peer-client-cert-file", "",
		"Path to the certificate for dialing peers; empty means --peer-cert-file.")
	fs.StringVar(&c.ClientKeyFile, "peer-client-key-file", "", "Path to the private key of --peer-client-cert-file.")
}

func sharedTLSFlags(fs *flag.FlagSet, o *options) {
	c := &o.node
	fs.StringVar(&c.TLSMinVersion, "tls-min-version", c.TLSMinVersion, "Lowest TLS version: TLS1.2 or TLS1.3.")
	fs.StringVar(&c.TLSMaxVersion, "tls-max-version", c.TLSMaxVersion, "Highest TLS version; empty means no limit.")
	fs.Var(namesValue{&c.CipherSuites}, "cipher-suites",
		"Cipher suites for TLS 1.2, comma-separated; empty means Go's defaults.")
	fs.UintVar(&c.SelfSignedCertValidity, "self-signed-cert-validity", c.SelfSignedCertValidity,
		"Validity of the certificates that --auto-tls and --peer-auto-tls create, in years.")
}

// tlsFileKeys declares the TLS settings that etcd has in its configuration file and not as flags.
func tlsFileKeys(fs *flag.FlagSet, o *options) {
	c := &o.node.ClientTLS
	fs.Var(namesValue{&c.AllowedCNs}, "client-cert-allowed-cn", "")
	fs.BoolVar(&c.SkipClientSANVerification, "client-skip-client-san-verification", false, "")
}

// namesValue is a list of permitted names: comma-separated, or a list in the configuration file.
type namesValue struct{ names *[]string }

func (v namesValue) Set(s string) error {
	*v.names = nil
	if s != "" {
		v.setList(strings.Split(s, ","))
	}
	return nil
}

// setList stores the names without the empty items, which would match certificates that have no common name. If all
// items are empty, it keeps one empty name, as etcd does, because an empty list would permit every certificate.
func (v namesValue) setList(items []string) {
	*v.names = nil
	for _, item := range items {
		if name := strings.TrimSpace(item); name != "" {
			*v.names = append(*v.names, name)
		}
	}
	if len(items) > 0 && len(*v.names) == 0 {
		*v.names = []string{""}
	}
}

func (v namesValue) String() string { return wordsValue{v.names}.String() }
