package certs

import (
	"crypto/x509"
	"math/big"
	"slices"
	"testing"
	"time"
)

func numbered(serial int64) edit {
	return func(c *x509.Certificate) { c.SerialNumber = big.NewInt(serial) }
}

func TestCRL_RevokesOnlyItsOwnCAsCertificates(t *testing.T) {
	first, second := issue(t, nil, asCA("first")), issue(t, nil, asCA("second"))
	renamed := &identity{cert: new(*first.cert), key: first.key}
	renamed.cert.RawSubject, renamed.cert.Subject.CommonName = nil, "renamed"
	intermediate := issue(t, first, asCA("intermediate"), numbered(3))
	below := func(serial int64) *identity {
		leaf := issue(t, intermediate, numbered(serial))
		leaf.certPEM = slices.Concat(leaf.certPEM, intermediate.certPEM)
		return leaf
	}
	two, random := issue(t, first, numbered(2)), issue(t, first)
	for name, c := range map[string]struct {
		signer, revoked, caller *identity
		want                    rule
	}{
		"its own":                        {first, two, two, ruleCRL},
		"another CA's number":            {first, two, issue(t, second, numbered(2)), ""},
		"renewed with a new key":         {issue(t, nil, asCA("first")), two, two, ruleCRL},
		"renewed with a new name":        {renamed, two, two, ruleCRL},
		"a random number in any list":    {second, random, random, ruleCRL},
		"the root lists a leaf":          {first, below(4), below(4), ruleCRL},
		"the root lists the issuer":      {first, intermediate, below(4), ruleCRL},
		"a leaf has its issuer's number": {intermediate, below(3), below(4), ""},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := configFor(t, issue(t, first), first)
			write(t, cfg.TrustedCAFile, slices.Concat(first.certPEM, second.certPEM))
			write(t, cfg.CRLFile, revoke(t, c.signer, c.revoked))
			m, caller := load(t, cfg), load(t, configFor(t, c.caller, first))
			m.wantAccept(t, ClientPort, caller, c.want)
			m.wantDial(t, caller, c.want)
		})
	}
}

func TestCRL_OnlyALaterListTakesARevocationBack(t *testing.T) {
	ca, namesake := issue(t, nil), issue(t, nil)
	app, other := issue(t, ca), issue(t, ca)
	for name, c := range map[string]struct {
		file       []byte
		app, other rule
		failing    float64
	}{
		"an older list":            {revokeAs(t, 1, ca), ruleCRL, "", 1},
		"a list from a copy":       {revokeAs(t, 2, ca, other), ruleCRL, ruleCRL, 1},
		"only another CA's list":   {revokeAs(t, 9, namesake), ruleCRL, "", 1},
		"an addition, same number": {revokeAs(t, 2, ca, app, other), ruleCRL, ruleCRL, 0},
		"a later list":             {revokeAs(t, 3, ca), "", "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{Side: Client, Flags: configFor(t, issue(t, ca), ca).Flags}
			write(t, cfg.CRLFile, revokeAs(t, 2, ca, app))
			m := load(t, cfg)
			write(t, cfg.CRLFile, c.file)
			m.wantAccept(t, ClientPort, load(t, configFor(t, app, ca)), c.app)
			m.Poll(time.Now())
			m.wantAccept(t, ClientPort, load(t, configFor(t, other, ca)), c.other)
			m.wantLog(t, int(c.failing), "lacks earlier revocations")
			if got := m.failingCRL(t); got != c.failing {
				t.Errorf("troupe_tls_reload_failing is %v", got)
			}

			// After a rotation nothing of the old CA is missed, although its namesake counts from 1.
			write(t, cfg.TrustedCAFile, namesake.certPEM)
			write(t, cfg.CRLFile, revokeAs(t, 1, namesake))
			m.Poll(time.Now())
			m.wantAccept(t, ClientPort, load(t, configFor(t, app, ca)), c.app)
			if m.failingCRL(t) != 0 {
				t.Error("the reload fails after a rotation")
			}
		})
	}
}

func (m *member) failingCRL(t *testing.T) float64 {
	families, err := m.registry.Gather()
	must(t, err)
	for _, f := range families {
		for _, series := range f.Metric {
			if f.GetName() == "troupe_tls_reload_failing" && series.Label[0].GetValue() == "client-crl-file" {
				return series.GetGauge().GetValue()
			}
		}
	}
	return -1
}

func TestCRL_TheDateCountsWhereTheNumberCannot(t *testing.T) {
	list := func(number *big.Int, keyID string, hour int) *crl {
		return &crl{RevocationList: &x509.RevocationList{Number: number, AuthorityKeyId: []byte(keyID),
			ThisUpdate: time.Date(2020, 1, 1, hour, 0, 0, 0, time.UTC)}}
	}
	one, two := big.NewInt(1), big.NewInt(2)
	for i, c := range []struct {
		next, earlier *crl
		want          bool
	}{
		{list(two, "k", 1), list(one, "k", 2), true}, {list(one, "k", 2), list(one, "k", 1), false},
		{list(nil, "k", 2), list(nil, "k", 1), true}, {list(nil, "k", 1), list(two, "k", 2), false},
		{list(one, "", 2), list(two, "", 1), true}, {list(one, "", 1), list(two, "", 2), false},
	} {
		if got := c.next.supersedes(c.earlier); got != c.want {
			t.Errorf("case %d: got %t", i, got)
		}
	}
}
