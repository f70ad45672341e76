package certs

import (
	"bytes"
	"crypto/x509"
	"slices"
	"time"

	"github.com/rs/zerolog"
)

// replacedCAGrace is how long a CA stays trusted after another has taken its place in the bundle.
const replacedCAGrace = time.Hour

// trust holds the CAs that handshakes accept: those in the CA bundle, and those that were recently replaced. It is
// immutable.
//
// etcd reads its CA bundle only when it starts. So playbooks for etcd first overwrite the bundle, then replace the
// certificates, and restart the members last. If troupe stopped trusting the old CA at once, it would lock out every
// client and peer between those steps. What happens to a CA that leaves the bundle therefore depends on whether the
// same change adds a CA:
//
//   - If [old] becomes [new], the change adds a CA that nobody could use so far. The old CA stays trusted for
//     replacedCAGrace.
//   - If [old, new] becomes [new], the change adds no CA, so its purpose is to remove the old one. The trust in the old
//     CA ends at once.
//
// A replaced CA that returns to the bundle during its grace period does not count as added. So if an operator changes
// [old] to [wrong] and back to [old], the trust in the wrong CA ends at once.
//
// The member's own certificate plays no part in these rules, because clients may have another CA, and peers get their
// new certificates at other times.
type trust struct {
	bundle   *material
	replaced []replacedCA
	pool     *x509.CertPool
	// signers maps the signerID of each CA in pool to that CA.
	signers map[string]*x509.Certificate
}

// replacedCA is a CA that has been replaced in the bundle, but stays trusted until its grace period ends.
type replacedCA struct {
	certificate *x509.Certificate
	until       time.Time
	// revoked holds the revocations that were in force when the CA was replaced, or nil. They still apply to this CA's
	// certificates, so that loading the new CA's CRL does not admit revoked callers again.
	revoked *inForce
}

// sameCA reports whether two CA certificates have the same subject and public key. That is also true for a CA and its
// renewal, which verify the same certificates.
func sameCA(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubject, b.RawSubject) && bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

func containsCA(list []*x509.Certificate, ca *x509.Certificate) bool {
	return slices.ContainsFunc(list, func(c *x509.Certificate) bool { return sameCA(c, ca) })
}

func (t *trust) lacks(ca *x509.Certificate) bool {
	return !containsCA(t.bundle.certificates, ca) &&
		!slices.ContainsFunc(t.replaced, func(r replacedCA) bool { return sameCA(r.certificate, ca) })
}

// replacedBy returns the CAs that stay trusted for replacedCAGrace when next becomes the CA bundle. If next adds a CA
// that t does not trust yet, these are all CAs of the current bundle that next lacks. Otherwise there are none. t may
// be nil.
func (t *trust) replacedBy(next *material) []*x509.Certificate {
	if t == nil || !slices.ContainsFunc(next.certificates, t.lacks) {
		return nil
	}
	stays := func(ca *x509.Certificate) bool { return containsCA(next.certificates, ca) }
	return slices.DeleteFunc(slices.Clone(t.bundle.certificates), stays)
}

// replacedCAs returns the CAs that are in their grace period. t may be nil.
func (t *trust) replacedCAs() []replacedCA {
	if t == nil {
		return nil
	}
	return t.replaced
}

// updateTrust updates s.trust if the CA bundle has changed, or if the grace period of a replaced CA is over. The caller
// holds s.mu.
func (s *Set) updateTrust(now time.Time) {
	bundle := s.ca.loaded()
	before := s.trust.Load()
	over := func(r replacedCA) bool { return !now.Before(r.until) }
	if bundle == nil || before != nil && before.bundle == bundle && !slices.ContainsFunc(before.replaced, over) {
		return
	}
	next := &trust{bundle: bundle, pool: bundle.pool.Clone(), signers: map[string]*x509.Certificate{}}
	for _, ca := range bundle.certificates {
		next.signers[signerID(ca)] = ca
	}
	for _, r := range before.replacedCAs() {
		switch {
		case containsCA(bundle.certificates, r.certificate):
		case over(r):
			describe(s.event(zerolog.WarnLevel, s.ca), r.certificate).Msg("a replaced CA is no longer trusted")
		default:
			next.replaced = append(next.replaced, r)
		}
	}
	for _, ca := range before.replacedBy(bundle) {
		r := replacedCA{certificate: ca, until: now.Add(replacedCAGrace), revoked: s.revoked.Load()}
		next.replaced = append(next.replaced, r)
		describe(s.event(zerolog.WarnLevel, s.ca), ca).Time("trusted-until", r.until).
			Str("hint", "replace its certificates by then, or add it to the file again; a restart ends the trust at once").
			Msg("a replaced CA stays trusted for now")
	}
	for _, r := range next.replaced {
		next.pool.AddCert(r.certificate)
		next.signers[signerID(r.certificate)] = r.certificate
	}
	s.monitor.replaced.WithLabelValues(s.ca.files[0].flag).Set(float64(len(next.replaced)))
	s.trust.Store(next)
}

// revocationsFor returns the revocations that apply to a connection with these verified chains. They are the current
// revocations, and, for each CA in the chains that has left the bundle but is still trusted, the revocations that
// applied when it left.
func (s *Set) revocationsFor(chains [][]*x509.Certificate) []revoked {
	all := s.revoked.Load().all()
	for _, r := range s.trust.Load().replacedCAs() {
		if containsCA(slices.Concat(chains...), r.certificate) {
			all = append(all, r.revoked.all()...)
		}
	}
	return all
}
