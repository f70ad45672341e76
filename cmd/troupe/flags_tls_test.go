package main

import (
	"reflect"
	"strings"
	"testing"

	"troupe/cmd/node"
)

func TestTLS_RefusedFlags(t *testing.T) {
	const peer, metrics = "--listen-peer-urls=https://127.0.0.1:1 ", "--listen-metrics-urls=unixs://m:1 "
	const pair = "--peer-cert-file=c --peer-key-file=k "
	for args, want := range map[string]string{
		peer:    "(--peer-cert-file, --peer-key-file) must be provided",
		metrics: "(--cert-file, --key-file) must be provided",

		"--peer-key-file=k":                                 "must both be present",
		pair + "--peer-client-cert-file=c":                  "--peer-client-key-file",
		"--tls-max-version=TLS1.1":                          "unexpected TLS version",
		"--cipher-suites=AES":                               "unexpected TLS cipher suite",
		"--tls-min-version=TLS1.3 --tls-max-version=TLS1.2": "greater than max version",
		"--tls-min-version=TLS1.3 --cipher-suites=x":        "cannot be configured",

		peer + pair + "--peer-cert-allowed-cn=a --peer-cert-allowed-hostname=b": "mutually exclusive",

		"--auto-tls --self-signed-cert-validity=0": "at least 1",
	} {
		if _, err := parse(strings.Fields(args), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", args, err, want)
		}
	}
}

func TestTLS_ConfigFile(t *testing.T) {
	const keys = `cert-file: c, key-file: k, client-cert-file: cc, client-key-file: ck, trusted-ca-file: ca,
  client-cert-auth: true, auto-tls: true, allowed-cn: ["Acme, Inc.", b], allowed-hostname: [],
  skip-client-san-verification: true}` + "\n"
	// A section overrides a top-level key, which etcd does not read.
	o, err := fromFile(t, "client-transport-security: {client-crl-file: r, "+keys+"peer-transport-security: {"+keys+
		"peer-crl-file: r\ntrusted-ca-file: ''\nself-signed-cert-validity: 3\nlisten-peer-urls: https://localhost:2380\n"+
		"listen-metrics-urls: https://localhost:2381\n", nil, nil)
	want := node.TLSConfig{CertFile: "c", KeyFile: "k", ClientCertFile: "cc", ClientKeyFile: "ck", TrustedCAFile: "ca",
		CRLFile: "r", ClientCertAuth: true, AutoTLS: true, AllowedCNs: []string{"Acme, Inc.", "b"},
		SkipClientSANVerification: true}
	if c := &o.node; err != nil || !reflect.DeepEqual(c.ClientTLS, want) || !reflect.DeepEqual(c.PeerTLS, want) ||
		c.SelfSignedCertValidity != 3 || len(o.warnings) != 2 {
		t.Errorf("error %v, warnings %q, client %+v, peer %+v", err, o.warnings, c.ClientTLS, c.PeerTLS)
	}
}
