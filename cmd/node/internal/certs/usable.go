package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A certificate can be valid and still be unusable for this member. For example, an operator renews m1's certificate
// and copies it to m2 and m3. If m2 and m3 loaded that file, no client could connect to them. So a reload keeps the
// previous certificate if the new one fails a requirement that the previous one meets.
//
// The comparison with the previous certificate matters, because the member only guesses what callers require. If no
// certificate has ever covered the advertised host, callers evidently use another name, and renewals must still load.
//
// The guess can also be wrong when a name is dropped on purpose. So the member never keeps a certificate that is about
// to stop working, and a start loads whatever the files contain.

// The previous certificate is given up when less than keepMargin, and less than a tenth of its life, is left. The
// margin is much shorter than expiryNotice, because many operators renew only after that warning.
const keepMargin = 24 * time.Hour

var errUnusable = errors.New("the new certificate is unusable")

// requirement returns the reason for which callers or peers would reject a key pair of this member, or nil.
type requirement func(pair *material) error

// requirements returns what the key pair of src needs on this side. It is empty for a CA bundle or a CRL.
func (s *Set) requirements(src *source) (all []requirement) {
	if s.cfg.selfSigned() {
		return nil
	}
	if src == s.serving && s.cfg.listensWithTLS() {
		all = append(all, s.requireUsage(x509.ExtKeyUsageServerAuth, "serverAuth"), s.requireAdvertisedHost)
	}
	if src == s.dialing && s.cfg.Side == Peer && s.cfg.VerifiesClients() {
		all = append(all, s.requireUsage(x509.ExtKeyUsageClientAuth, "clientAuth"))
	}
	return all
}

// requireUsage also looks at the bundle if that verifies the pair, because a CA there may restrict the usages too.
func (s *Set) requireUsage(usage x509.ExtKeyUsage, name string) requirement {
	return func(pair *material) error {
		if !permits(pair.certificates, usage) {
			return fmt.Errorf("the certificate lacks the %s key usage", name)
		}
		var chains [][]*x509.Certificate
		if t := s.trust.Load(); t != nil {
			chains = t.chains(pair.certificates)
		}
		usable := func(chain []*x509.Certificate) bool { return permits(chain, usage) }
		if len(chains) > 0 && !slices.ContainsFunc(chains, usable) {
			return fmt.Errorf("the certificate's CA does not permit the %s key usage", name)
		}
		return nil
	}
}

// permits reports whether a chain has an extended key usage. A CA restricts the usages of its leaves.
func permits(chain []*x509.Certificate, usage x509.ExtKeyUsage) bool {
	for i, c := range chain {
		restricted := (i == 0 || c.IsCA) && len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0
		if restricted && !slices.Contains(c.ExtKeyUsage, usage) && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny) {
			return false
		}
	}
	return true
}

// requireAdvertisedHost is content with one host, so that a member with several can stop using the others.
func (s *Set) requireAdvertisedHost(pair *material) error {
	var hosts []string
	for _, u := range s.cfg.Advertise {
		if u.Scheme == "https" {
			hosts = append(hosts, u.Hostname())
		}
	}
	leaf := pair.certificates[0]
	covered := func(host string) bool { return leaf.VerifyHostname(host) == nil }
	if len(hosts) > 0 && !slices.ContainsFunc(hosts, covered) {
		return fmt.Errorf("the certificate covers none of the advertised hosts %q; it has the DNS names %q and the IP "+
			"addresses %q", hosts, leaf.DNSNames, leaf.IPAddresses)
	}
	return nil
}

// newFault returns the error of the first requirement that previous meets and next fails, or nil.
func newFault(requirements []requirement, previous, next *material) error {
	for _, check := range requirements {
		if err := check(next); err != nil && check(previous) == nil {
			return err
		}
	}
	return nil
}

// checkUsable returns errUnusable if src should keep its previous key pair. Poll asks again each time, so the member
// loads the new pair as soon as the previous one is no longer worth keeping.
func (s *Set) checkUsable(src *source, previous, next *material, now time.Time) error {
	fault := newFault(s.requirements(src), previous, next)
	if fault == nil || previous.nearExpiry(now) || s.isRevoked(previous) {
		return nil
	}
	// Peers share one bundle. The clients' bundle need not contain the CA of the server's certificate, so on that side
	// only a bundle that verifies the new certificate shows that the previous CA has been retired.
	if t := s.trust.Load(); t != nil && !t.verifies(previous.certificates) {
		if s.cfg.Side == Peer || t.verifies(next.certificates) {
			return nil
		}
	}
	return fmt.Errorf("%w: %w", errUnusable, fault)
}

// nearExpiry reports whether a key pair's chain is outside its validity period, or within keepMargin of its end.
func (m *material) nearExpiry(now time.Time) bool {
	return m.checkLeafDates(now) != nil || slices.ContainsFunc(m.certificates, func(c *x509.Certificate) bool {
		return c.NotAfter.Sub(now) < min(keepMargin, c.NotAfter.Sub(c.NotBefore)/lastPartOfLife)
	})
}

// isRevoked reports whether this side's CRL revokes a key pair of the member itself.
func (s *Set) isRevoked(pair *material) bool {
	state := tls.ConnectionState{PeerCertificates: pair.certificates}
	if t := s.trust.Load(); t != nil {
		state.VerifiedChains = t.chains(pair.certificates)
	}
	return s.checkRevocation(state) != nil
}
