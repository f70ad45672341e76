package certs

import (
	"crypto/x509"
	"net/url"
	"slices"
	"testing"
	"time"
)

func TestPoll_KeepsPeerConnectionsThatCannotBeReplaced(t *testing.T) {
	oldCA, newCA := issue(t, nil), issue(t, nil)
	advertise := func(host string) func(*Config) {
		return func(c *Config) { c.Advertise = []url.URL{{Scheme: "https", Host: host}} }
	}
	allowCN := func(c *Config) { c.AllowedCNs = []string{"member"} }
	allowHost := func(c *Config) { c.AllowedHostnames = []string{"there.test"} }
	bothHosts := func(c *x509.Certificate) { c.DNSNames = []string{"there.test"} }
	for name, c := range map[string]struct {
		previous, next edit
		configure      func(*Config)
		open           bool
	}{
		"without clientAuth":           {next: usage(serverAuth), open: true},
		"without serverAuth":           {next: usage(clientAuth), open: true},
		"without the host":             {next: names("here.test"), open: true},
		"without the caller's address": {bothHosts, names("there.test"), advertise("there.test:1"), true},
		"another common name":          {nil, func(c *x509.Certificate) { c.Subject.CommonName = "x" }, allowCN, true},
		"without the allowed host":     {bothHosts, nil, allowHost, true},
		"a sound rotation":             {configure: allowCN},
		"the host was never covered":   {configure: advertise("stale.test:1")},
		"a name replaces the address":  {nil, names("here.test"), advertise("here.test:1"), false},
	} {
		t.Run(name, func(t *testing.T) {
			previous := issue(t, oldCA, c.previous)
			cfg := advertising(t, Peer, previous, oldCA)
			if c.configure != nil {
				c.configure(&cfg)
			}
			m, peer := load(t, cfg), load(t, configFor(t, previous, oldCA))
			dialed, _ := link(t, m, peer)
			_, accepted := link(t, peer, m)
			now := time.Now()
			poll := func() {
				for range 4 {
					now = now.Add(reconnectGrace)
					m.Poll(now)
				}
			}
			write(t, cfg.TrustedCAFile, slices.Concat(oldCA.certPEM, newCA.certPEM))
			poll()
			m.install(t, issue(t, newCA, c.next))
			poll()
			write(t, cfg.TrustedCAFile, newCA.certPEM)
			poll()
			if isOpen(dialed) != c.open || isOpen(accepted) != c.open {
				t.Fatalf("open: %t and %t, want %t\n%s", isOpen(dialed), isOpen(accepted), c.open, &m.log)
			}
			m.install(t, issue(t, newCA, c.previous))
			poll()
			if isOpen(dialed) || isOpen(accepted) {
				t.Error("a connection of the removed CA has outlasted the correction")
			}
		})
	}
}

func TestPoll_KeepsPeerConnectionsIfOnlyTheDialingCertificateIsTrusted(t *testing.T) {
	oldCA, newCA := issue(t, nil), issue(t, nil)
	cfg, dialing := advertising(t, Peer, issue(t, oldCA), oldCA), configFor(t, issue(t, newCA), newCA)
	cfg.ClientCertFile, cfg.ClientKeyFile = dialing.CertFile, dialing.KeyFile
	write(t, cfg.TrustedCAFile, slices.Concat(oldCA.certPEM, newCA.certPEM))
	m := load(t, cfg)
	_, accepted := link(t, load(t, configFor(t, issue(t, oldCA), oldCA)), m)
	write(t, cfg.TrustedCAFile, newCA.certPEM)
	m.Poll(time.Now())
	m.Poll(time.Now().Add(time.Minute))
	if !isOpen(accepted) {
		t.Error("the connection was closed")
	}
}
