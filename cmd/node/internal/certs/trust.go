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

// trust is the CAs that handshakes accept. It is immutable.
//
// etcd reads its bundle only at the start. So playbooks overwrite it first, then replace the certificates, and restart
// last. To follow the file at once would lock out every client and peer in between. What becomes of a CA that leaves
// the bundle therefore depends on the rest of the change:
//
//	[old]      to [new]  A CA is added, which nobody could use so far. The old one stays for replacedCAGrace.
//	[old, new] to [new]  None is added, so this is a withdrawal. It applies at once.
//
// A replaced CA that returns does not count as added, so undoing a wrong bundle withdraws that at once. The member's
// own certificate plays no part: clients may have another CA, and peers get their certificates at other times.
type trust struct {
	bundle   *material
	replaced []replacedCA
	pool     *x509.CertPool
	// signers has the CAs of the pool by their signerID.
	signers map[string]*x509.Certificate
}

// replacedCA has left the bundle, and is still trusted.
type replacedCA struct {
	certificate *x509.Certificate
	until       time.Time
	// revoked is what was in force then, or nil. The new CA's list must not readmit those whom it revoked.
	revoked *inForce
}

// sameCA also holds for a CA and its renewal, which verify the same certificates.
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

// replacedBy returns the CAs whose grace period begins with the next bundle. t may be nil.
func (t *trust) replacedBy(next *material) []*x509.Certificate {
	if t == nil || !slices.ContainsFunc(next.certificates, t.lacks) {
		return nil
	}
	stays := func(ca *x509.Certificate) bool { return containsCA(next.certificates, ca) }
	return slices.DeleteFunc(slices.Clone(t.bundle.certificates), stays)
}

// replacedCAs is empty for a nil trust.
func (t *trust) replacedCAs() []replacedCA {
	if t == nil {
		return nil
	}
	return t.replaced
}

// updateTrust follows a new bundle, and ends the grace periods that are over. The caller holds s.mu.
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

// revocationsFor returns the revocations that apply to verified chains.
func (s *Set) revocationsFor(chains [][]*x509.Certificate) []revoked {
	all := s.revoked.Load().all()
	for _, r := range s.trust.Load().replacedCAs() {
		if containsCA(slices.Concat(chains...), r.certificate) {
			all = append(all, r.revoked.all()...)
		}
	}
	return all
}
