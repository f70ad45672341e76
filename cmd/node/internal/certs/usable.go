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
// and copies it to m2 and m3, although it covers only m1's host. If m2 and m3 loaded that file, no client could connect
// to them. So a reload keeps the previous certificate if the new one fails a requirement that the previous one meets.
//
// The comparison with the previous certificate matters, because the member can only guess what callers require. For
// example, if no certificate has ever covered the advertised host, callers evidently use another name, and a renewed
// certificate without that host must still be loaded.
//
// The guess can also be wrong, as when an operator drops a name on purpose. So the member never keeps a previous
// certificate that is about to stop working, and a starting member loads whatever the files contain.

// keepMargin limits how long a member keeps its previous certificate instead of a new, unusable one. The member loads
// the new certificate once the previous one has less than keepMargin left, and also less than a tenth of its validity
// period. keepMargin is much shorter than expiryNotice, because many operators renew a certificate only after the
// warning that it expires soon.
const keepMargin = 24 * time.Hour

var errUnusable = errors.New("the new certificate is unusable")

// requirement checks one property of this member's key pair. It returns the reason why callers or peers would reject
// the pair, or nil.
type requirement func(pair *material) error

// requirements returns the checks that the key pair of src must pass so that the member's clients or peers accept it.
// It returns nil if src is a CA bundle or a CRL, or if the member uses a self-signed certificate.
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

// requireUsage returns the requirement that a key pair permits an extended key usage. If the CA bundle verifies the
// pair, the requirement also checks the chains to the bundle, because a CA in the bundle may restrict the usages too.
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

// permits reports whether a certificate chain allows an extended key usage. The leaf and every CA in the chain must
// allow the usage, because a CA restricts the usages of the certificates below it.
func permits(chain []*x509.Certificate, usage x509.ExtKeyUsage) bool {
	for i, c := range chain {
		restricted := (i == 0 || c.IsCA) && len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0
		if restricted && !slices.Contains(c.ExtKeyUsage, usage) && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny) {
			return false
		}
	}
	return true
}

// requireAdvertisedHost returns an error if the certificate covers none of the hosts in the advertised https URLs. One
// host is enough, so that a member with several hosts can stop using the others.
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

// checkUsable returns errUnusable if src should keep its previous key pair instead of loading next, because next fails
// a requirement, such as a key usage or a host name, that previous meets. Every Poll repeats the check, so the member
// loads the new pair as soon as the previous pair is about to expire, is revoked, or has lost its CA.
func (s *Set) checkUsable(src *source, previous, next *material, now time.Time) error {
	fault := newFault(s.requirements(src), previous, next)
	if fault == nil || previous.nearExpiry(now) || s.isRevoked(previous) {
		return nil
	}
	// Give up the previous certificate if its CA has been retired. All peers share one bundle, so on the peer side it is
	// enough that the bundle does not verify the previous certificate. The bundle for clients need not contain the CA of
	// the server's certificate at all. So on the client side, the bundle must also verify the new certificate.
	if t := s.trust.Load(); t != nil && !t.verifies(previous.certificates) {
		if s.cfg.Side == Peer || t.verifies(next.certificates) {
			return nil
		}
	}
	return fmt.Errorf("%w: %w", errUnusable, fault)
}

// nearExpiry reports whether a key pair has stopped working or is about to. That is the case if its leaf is outside its
// validity period, or if any certificate in its chain has less than keepMargin, and less than a tenth of its validity
// period, left.
func (m *material) nearExpiry(now time.Time) bool {
	return m.checkLeafDates(now) != nil || slices.ContainsFunc(m.certificates, func(c *x509.Certificate) bool {
		return c.NotAfter.Sub(now) < min(keepMargin, c.NotAfter.Sub(c.NotBefore)/lastPartOfLife)
	})
}

// isRevoked reports whether one of the member's own key pairs is revoked by the revocations that apply on this side.
func (s *Set) isRevoked(pair *material) bool {
	state := tls.ConnectionState{PeerCertificates: pair.certificates}
	if t := s.trust.Load(); t != nil {
		state.VerifiedChains = t.chains(pair.certificates)
	}
	return s.checkRevocation(state) != nil
}
