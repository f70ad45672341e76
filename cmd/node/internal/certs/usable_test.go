package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"net/url"
	"slices"
	"testing"
	"time"
)

const serverAuth, clientAuth = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth

// advertising returns the configuration of a side that listens with TLS, and advertises 127.0.0.1.
func advertising(t *testing.T, side Side, id, ca *identity) Config {
	t.Helper()
	cfg := configFor(t, id, ca)
	cfg.Side, cfg.Listen, cfg.Advertise = side, secureURLs, secureURLs
	return cfg
}

func (m *member) install(t *testing.T, id *identity) {
	t.Helper()
	write(t, m.cfg.CertFile, id.certPEM)
	write(t, m.cfg.KeyFile, id.keyPEM)
}

func (m *member) serves(id *identity) bool { return m.serving.loaded().certificates[0].Equal(id.cert) }

func TestReload_KeepsThePreviousCertificateOnlyForANewFault(t *testing.T) {
	ca := issue(t, nil)
	twoHosts := func(c *Config) {
		c.Advertise = append([]url.URL{{Scheme: "https", Host: "here.test:1"}}, secureURLs...)
	}
	unknownUsage := func(c *x509.Certificate) { c.UnknownExtKeyUsage = []asn1.ObjectIdentifier{{1, 2, 3}} }
	for name, c := range map[string]struct {
		side           Side
		previous, next edit
		configure      func(*Config)
		kept           bool
	}{
		"another host's":               {side: Client, next: names("there.test"), kept: true},
		"another peer's":               {side: Peer, next: names("there.test"), kept: true},
		"without serverAuth":           {side: Client, next: usage(clientAuth), kept: true},
		"only an unknown usage":        {side: Client, next: unknownUsage, kept: true},
		"a peer's without clientAuth":  {side: Peer, next: usage(serverAuth), kept: true},
		"a second fault":               {side: Client, previous: names("a.test"), next: usage(clientAuth), kept: true},
		"a renewal":                    {side: Peer},
		"clients need no clientAuth":   {side: Client, next: usage(serverAuth)},
		"never covered the host":       {side: Client, previous: names("a.test"), next: names("b.test")},
		"never had clientAuth":         {side: Peer, previous: usage(serverAuth), next: usage(serverAuth)},
		"one of two hosts is left":     {side: Client, next: names("here.test"), configure: twoHosts},
		"the previous one has expired": {side: Client, previous: expired, next: names("there.test")},
		"peers are not verified": {side: Peer, next: usage(serverAuth),
			configure: func(c *Config) { c.TrustedCAFile = "" }},
		"another pair dials": {side: Peer, next: usage(serverAuth), configure: func(c *Config) {
			other := configFor(t, issue(t, ca), ca)
			c.ClientCertFile, c.ClientKeyFile = other.CertFile, other.KeyFile
		}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, next := advertising(t, c.side, issue(t, ca, c.previous), ca), issue(t, ca, c.next)
			if c.configure != nil {
				c.configure(&cfg)
			}
			m := load(t, cfg)
			m.install(t, next)
			m.Poll(time.Now())
			m.Poll(time.Now())
			if kept := !m.serves(next); kept != c.kept {
				t.Errorf("the previous certificate is kept: %t", kept)
			}
			if c.kept {
				m.wantLog(t, 1, errUnusable.Error())
				if m.metric(t, "troupe_tls_reload_failing") != 1 {
					t.Error("troupe_tls_reload_failing is not set")
				}
			}
			if !load(t, cfg).serves(next) {
				t.Error("a start does not load the new certificate")
			}
		})
	}
}

func TestReload_AnIntermediateRestrictsTheUsages(t *testing.T) {
	ca := issue(t, nil)
	previous, intermediate := issue(t, ca), issue(t, ca, asCA("servers"), usage(serverAuth))
	m, next := load(t, advertising(t, Peer, previous, ca)), issue(t, intermediate)
	next.certPEM = slices.Concat(next.certPEM, intermediate.certPEM)
	m.install(t, next)
	m.Poll(time.Now())
	if !m.serves(previous) {
		t.Error("the member has loaded a certificate with which it cannot dial")
	}
}

func TestReload_ACAInTheBundleRestrictsTheUsages(t *testing.T) {
	oldCA, newCA := issue(t, nil, asCA("old")), issue(t, nil, asCA("servers"), usage(serverAuth))
	previous := issue(t, oldCA)
	cfg := advertising(t, Peer, previous, oldCA)
	write(t, cfg.TrustedCAFile, slices.Concat(oldCA.certPEM, newCA.certPEM))
	m := load(t, cfg)
	m.install(t, issue(t, newCA))
	m.Poll(time.Now())
	if !m.serves(previous) {
		t.Error("the member has loaded a certificate with which it cannot dial")
	}
}

func TestReload_GivesUpAPreviousCertificateThatStopsWorking(t *testing.T) {
	oldCA, newCA, otherCA := issue(t, nil, asCA("old")), issue(t, nil, asCA("new")), issue(t, nil, asCA("other"))
	previous, next := issue(t, oldCA), issue(t, newCA, names("there.test"))
	all, now := slices.Concat(oldCA.certPEM, newCA.certPEM, otherCA.certPEM), time.Now()
	for name, c := range map[string]struct {
		side        Side
		bundle, crl []byte
		at          time.Time
		kept        bool
	}{
		"expires in a week":       {Client, all, revoke(t, oldCA), previous.cert.NotAfter.AddDate(0, 0, -7), true},
		"expires in an hour":      {Client, all, revoke(t, oldCA), previous.cert.NotAfter.Add(-time.Hour), false},
		"revoked":                 {Client, all, revoke(t, oldCA, previous), now, false},
		"untrusted by peers":      {Peer, otherCA.certPEM, revoke(t, oldCA), now, false},
		"the CA was rotated":      {Client, newCA.certPEM, revoke(t, oldCA), now, false},
		"clients have another CA": {Client, otherCA.certPEM, revoke(t, oldCA), now, true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := advertising(t, c.side, previous, oldCA)
			write(t, cfg.TrustedCAFile, all)
			m := load(t, cfg)
			m.install(t, next)
			m.Poll(now)
			if !m.serves(previous) {
				t.Fatal("the previous certificate was not kept at first")
			}
			write(t, cfg.TrustedCAFile, c.bundle)
			write(t, cfg.CRLFile, c.crl)
			m.Poll(c.at)
			m.Poll(c.at) // the certificate is reloaded before the bundle and the CRL
			if kept := m.serves(previous); kept != c.kept {
				t.Errorf("the previous certificate is kept: %t", kept)
			}
		})
	}
}
