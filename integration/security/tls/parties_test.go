//go:build slow

package tls

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/integration/testpki"
)

// Sets of parties, as the tables use them.
var (
	versions = set{"tls1.2-aes128", "tls1.2-aes256", "tls1.3"}
	revoked  = set{"revoked", "revoked-intermediate"}
	// local parties have a trusted certificate for 127.0.0.1 with both usages.
	local = slices.Concat(set{"valid", "other-cn", "intermediate"}, revoked, versions)
	// servers are the parties that a dialer can verify as 127.0.0.1.
	servers = local.with("server-usage")
	// clients are the parties with a trusted client certificate.
	clients = local.with("client-usage", "no-san", "localhost", "other-ip")
	// peers are the clients whose certificate does not contradict their source address.
	peers = clients.without("other-ip")
	// certified parties have some certificate and speak TLS 1.2 or later.
	certified = clients.with("server-usage", "expired", "not-yet-valid", "other-ca")
	anyTLS    = certified.with("no-certificate")
)

type set []string

func (s set) with(names ...string) set { return slices.Concat(s, names) }

func (s set) without(names ...string) set {
	return slices.DeleteFunc(slices.Clone(s), func(name string) bool { return slices.Contains(names, name) })
}

// parties holds the other ends of the connections in the tables, and the files of the member under test.
type parties struct {
	// configs has a configuration for each party, usable by a client and, given a certificate, by a server.
	configs map[string]*tls.Config
	files   map[string]string
}

func newParties(t *testing.T) *parties {
	ca, otherCA := testpki.NewCA("trusted"), testpki.NewCA("other")
	revokedCA, valid := ca.Intermediate("revoked"), testpki.Local("member")
	cn, hosts := valid.CN, valid.Hosts
	leaves := map[string]*testpki.Leaf{
		"other-cn":             ca.Issue(testpki.Local("Member")),
		"no-san":               ca.Issue(testpki.Spec{CN: cn}),
		"localhost":            ca.Issue(testpki.Spec{CN: cn, Hosts: []string{"localhost"}}),
		"other-ip":             ca.Issue(testpki.Spec{CN: cn, Hosts: []string{"127.0.0.2"}}),
		"client-usage":         ca.Issue(testpki.Spec{CN: cn, Hosts: hosts, Usage: x509.ExtKeyUsageClientAuth}),
		"server-usage":         ca.Issue(testpki.Spec{CN: cn, Hosts: hosts, Usage: x509.ExtKeyUsageServerAuth}),
		"expired":              ca.Issue(testpki.Spec{CN: cn, Hosts: hosts, NotAfter: time.Now().Add(-time.Hour)}),
		"not-yet-valid":        ca.Issue(testpki.Spec{CN: cn, Hosts: hosts, NotBefore: time.Now().Add(time.Hour)}),
		"other-ca":             otherCA.Issue(valid),
		"intermediate":         ca.Intermediate("intermediate").Issue(valid),
		"revoked-intermediate": revokedCA.Issue(valid),
	}
	for _, name := range versions.with("tls1.1", "valid", "revoked") {
		leaves[name] = ca.Issue(valid)
	}
	// The tables are about the member's checks, so the parties make none.
	configs := map[string]*tls.Config{"plaintext": nil, "no-certificate": {InsecureSkipVerify: true}}
	for name, leaf := range leaves {
		c := leaf.ClientConfig()
		c.InsecureSkipVerify, c.ClientAuth, c.Certificates = true, tls.RequestClientCert, []tls.Certificate{*leaf.TLS()}
		configs[name] = c
	}
	pin := func(name string, version uint16, suites ...uint16) {
		configs[name].MinVersion, configs[name].MaxVersion, configs[name].CipherSuites = version, version, suites
	}
	pin("tls1.1", tls.VersionTLS11, tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA)
	pin("tls1.2-aes128", tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)
	pin("tls1.2-aes256", tls.VersionTLS12, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384)
	pin("tls1.3", tls.VersionTLS13)

	member, dialer := write(t, ca.Issue(valid), ca), write(t, ca.Issue(testpki.Local("dialer")), otherCA)
	crl := filepath.Join(t.TempDir(), "crl")
	der := ca.CRL(leaves["revoked"].Cert, revokedCA.Cert)
	must(t, testpki.Replace(crl, der))
	must(t, testpki.Replace(crl+".pem", pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})))
	trustout := filepath.Join(t.TempDir(), "ca")
	must(t, testpki.Replace(trustout, pem.EncodeToMemory(&pem.Block{Type: "TRUSTED CERTIFICATE", Bytes: ca.Cert.Raw})))
	return &parties{configs, map[string]string{
		"cert": member.Cert, "key": member.Key, "ca": member.CA, "crl": crl, "pemCRL": crl + ".pem",
		"dialerCert": dialer.Cert, "dialerKey": dialer.Key, "otherCA": dialer.CA, "trustout": trustout,
	}}
}

// Flags that the tables share.
const (
	pairs  = "--cert-file=$cert --key-file=$key --peer-cert-file=$cert --peer-key-file=$key "
	cas    = "--trusted-ca-file=$ca --peer-trusted-ca-file=$ca "
	auth   = "--client-cert-auth --peer-client-cert-auth "
	mutual = pairs + cas + auth
	crls   = "--client-crl-file=$crl --peer-crl-file=$crl "
	aes256 = "--tls-max-version=TLS1.2 --cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 "
	aes128 = "--tls-max-version=TLS1.2 --cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 "
)

// args splits flags and replaces each $name with the path of that file.
func (p *parties) args(flags string) (args []string) {
	for flag := range strings.FieldsSeq(flags) {
		args = append(args, os.Expand(flag, func(name string) string { return p.files[name] }))
	}
	return args
}

// checkRow requires that exactly the wanted parties have no error, and logs the row.
func checkRow(t *testing.T, port string, results map[string]error, want set) {
	t.Helper()
	var accepted, rejected set
	for _, name := range slices.Sorted(maps.Keys(results)) {
		err := results[name]
		if err == nil {
			accepted = append(accepted, name)
		} else {
			rejected = append(rejected, name)
		}
		if err != nil && slices.Contains(want, name) {
			t.Errorf("%s must accept %s: %v", port, name, err)
		}
	}
	if extra := accepted.without(want...); len(extra) > 0 {
		t.Errorf("%s must reject %v", port, extra)
	}
	t.Logf("%s accepts %v, rejects %v", port, accepted, rejected)
}
