package certs

import (
	"maps"
	"net/url"
	"slices"
	"testing"
	"time"
)

func TestFingerprints_DifferOnlyIfTheMembersAdmitOthers(t *testing.T) {
	ca, second := issue(t, nil), issue(t, nil)
	start := func(schemes ...string) *member {
		cfg := configFor(t, issue(t, ca), ca)
		for _, scheme := range schemes {
			cfg.Listen = append(cfg.Listen, url.URL{Scheme: scheme})
		}
		return load(t, cfg)
	}
	a, b := start("https"), start("https")
	want := func(other *member, flags ...string) {
		t.Helper()
		a.Poll(time.Now())
		other.Poll(time.Now())
		differing := a.Fingerprints()
		maps.DeleteFunc(differing, func(flag, value string) bool { return other.Fingerprints()[flag] == value })
		if got := slices.Sorted(maps.Keys(differing)); !slices.Equal(got, flags) {
			t.Errorf("%v and %v differ in %q, want %q", a.Fingerprints(), other.Fingerprints(), got, flags)
		}
	}
	want(b)
	want(start("https", "http"), "peer-client-cert-auth")
	want(start("http"), "peer-client-cert-auth", "peer-crl-file", "peer-trusted-ca-file")

	x, y := issue(t, ca), issue(t, ca)
	write(t, a.cfg.CRLFile, revoke(t, ca, x, y))
	write(t, a.cfg.TrustedCAFile, slices.Concat(ca.certPEM, second.certPEM))
	want(b, "peer-crl-file", "peer-trusted-ca-file")
	write(t, b.cfg.CRLFile, encode("X509 CRL", revoke(t, ca, y, x)))
	write(t, b.cfg.TrustedCAFile, slices.Concat(second.certPEM, ca.certPEM, ca.certPEM))
	want(b)
}
