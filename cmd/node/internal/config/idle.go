package config

import (
	"crypto/tls"
	"slices"
	"strings"

	"troupe/cmd/node/internal/certs"
)

// idleSettings returns a warning for each setting of tokens, TLS or the audit log that has no effect because of the
// other settings. A setting that has its default value causes no warning.
//
// Two kinds of similar warnings are produced elsewhere. certs.Config.Warnings covers the settings that verify callers,
// and package authactor covers the settings whose effect depends on a key or a file.
func (c *Config) idleSettings() (all []string) {
	client, peer := TLSSides(c)
	peerFlags, d := peer.Enforced(), &c.Discovery
	usesTLS := anyURL(slices.Concat(client.Listen, peer.Listen), certs.IsTLS) || peer.Flags.CertFile != "" ||
		peer.AutoTLS || peer.TrustedCAFile != "" // with any of these peer settings, the member may dial peers with TLS
	const noTLS = "the member has no https URL"
	selfSigned := func(f certs.Flags) bool { return f.AutoTLS && f.CertFile == "" }
	discoveryTLS := d.CertFile != "" || d.KeyFile != "" || d.CAFile != "" || d.ServerName != "" || d.InsecureSkipVerify
	isPlain := func(endpoint string) bool { return strings.HasPrefix(endpoint, "http://") }
	for _, row := range []struct {
		setting string
		idle    bool
		because string
	}{
		{"--auth-token-ttl", !isDefault(c.AuthTokenTTL, Default().AuthTokenTTL) &&
			strings.HasPrefix(c.AuthToken, "jwt"), "a JWT lasts for the ttl in --auth-token"},
		{"--audit-log-max-bytes", c.AuditLogMaxBytes > 0 && c.AuditLog == "", "--audit-log is not set"},
		{"--client-cert-file with its key", client.ClientCertFile != "" || client.ClientKeyFile != "",
			"the member dials no client URL; to require certificates of clients, set --trusted-ca-file"},
		{"--peer-client-cert-file with its key", peer.ClientCertFile != "" && peerFlags.ClientCertFile == "",
			"--peer-auto-tls overrides it"},
		{"--peer-skip-client-san-verification", peer.SkipClientSANVerification &&
			(!peerFlags.VerifiesClients() || !anyURL(peer.Listen, certs.IsTLS)), "peers are asked for no certificate"},
		{"client-transport-security.skip-client-san-verification", client.SkipClientSANVerification &&
			(!client.VerifiesClients() || len(client.Metrics) == 0), "no metrics URL asks for a certificate"},
		{"--self-signed-cert-validity", !isDefault(c.SelfSignedCertValidity, 1) && !selfSigned(client.Flags) &&
			!selfSigned(peerFlags), "the member creates no certificate"},
		{"--tls-min-version", !isDefault(c.TLSMinVersion, "TLS1.2") && !usesTLS, noTLS},
		{"--tls-max-version", c.TLSMaxVersion != "" && !usesTLS, noTLS},
		{"--cipher-suites", len(c.CipherSuites) > 0 && !usesTLS, noTLS},
		{"a suite of TLS 1.3 in --cipher-suites", slices.ContainsFunc(c.CipherSuites, isOfTLS13),
			"all of those are permitted unless --tls-max-version is TLS1.2"},
		{"--host-whitelist", len(c.HostWhitelist) > 0 && !slices.Contains(c.HostWhitelist, "*") && c.servesOnlyTLS(),
			"it applies only to client and debug URLs without TLS"},
		{"a TLS setting or a user for discovery", (discoveryTLS || d.User != "" || d.Password != "" || d.AuthToken != "") &&
			len(d.Endpoints) == 0, "--discovery-endpoints is not set"},
		{"a TLS setting for discovery", discoveryTLS && slices.ContainsFunc(d.Endpoints, isPlain),
			"an endpoint begins with http://"},
		{"--discovery-cacert", d.CAFile != "" && d.InsecureSkipVerify, "--discovery-insecure-skip-tls-verify is set"},
	} {
		if row.idle {
			all = append(all, row.setting+" has no effect, because "+row.because)
		}
	}
	return all
}

// isDefault reports whether value is the default, standard, or is the zero value, which also selects the default.
func isDefault[T comparable](value, standard T) bool {
	var zero T
	return value == standard || value == zero
}

func isOfTLS13(name string) bool {
	return slices.ContainsFunc(tls.CipherSuites(), func(suite *tls.CipherSuite) bool {
		return suite.Name == name && slices.Contains(suite.SupportedVersions, tls.VersionTLS13)
	})
}

func (c *Config) servesOnlyTLS() bool {
	urls := slices.Concat(c.ListenClientURLs, c.ListenClientHTTPURLs, c.ListenDebugURLs)
	return len(slices.DeleteFunc(urls, certs.IsTLS)) == 0
}
