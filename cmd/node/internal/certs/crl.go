package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/node/internal/revocations"
)

// countedSerialBits is the length up to which a serial number may come from a counter, so that several CAs use it.
// A longer one is random or a time, and names its certificate whoever has signed the list.
const countedSerialBits = 32

var errRevocationsLost = errors.New("revocations are missing")

// crl is one revocation list without its entries.
type crl struct {
	*x509.RevocationList
	revocations.Coverage
	issuer string
}

// revoked has the lists that revoke a certificate, by its serial number in hexadecimal.
type revoked map[string][]*crl

// find returns a revoked certificate of the other end, or nil.
//
// etcd compares only serial numbers. If two CAs count from 1, revoking the first one's number 2 then also shuts out the
// second one's. Here a presented certificate is spared if its number is short and the list is none of its CAs'.
// An indirect list revokes the certificates of other CAs, so its entries match by serial number alone, as in etcd.
// An intermediate from the CA bundle, which etcd does not check, needs a list of its own issuer.
func (r revoked) find(state tls.ConnectionState) *x509.Certificate {
	for _, c := range state.PeerCertificates {
		for _, list := range r[c.SerialNumber.Text(16)] {
			if c.SerialNumber.BitLen() > countedSerialBits || list.Indirect || list.isAbove(c, state.VerifiedChains) {
				return c
			}
		}
	}
	for _, c := range slices.Concat(state.VerifiedChains...) {
		isRoot := bytes.Equal(c.RawIssuer, c.RawSubject)
		if !isRoot && slices.ContainsFunc(r[c.SerialNumber.Text(16)], func(l *crl) bool { return l.isAbove(c, nil) }) {
			return c
		}
	}
	return nil
}

// isAbove reports whether the list is from the issuer of c, or from a CA above that in one of the chains.
func (l *crl) isAbove(c *x509.Certificate, chains [][]*x509.Certificate) bool {
	isFrom := func(ca *x509.Certificate) bool { return l.isFrom(ca.Subject.String(), ca.SubjectKeyId) }
	for _, chain := range chains {
		if i := slices.IndexFunc(chain, c.Equal); i >= 0 && slices.ContainsFunc(chain[i+1:], isFrom) {
			return true
		}
	}
	return l.isFrom(c.Issuer.String(), c.AuthorityKeyId)
}

// isFrom accepts the name or the key, because a CA that was renewed may have kept only one of them.
func (l *crl) isFrom(name string, keyID []byte) bool {
	return l.issuer == name || len(keyID) > 0 && bytes.Equal(l.AuthorityKeyId, keyID)
}

// sameSeries reports whether the numbers of two lists can be compared. A new CA of the same name counts from 1 again.
func (l *crl) sameSeries(other *crl) bool {
	return l.issuer == other.issuer && bytes.Equal(l.AuthorityKeyId, other.AuthorityKeyId)
}

func (l *crl) version() revocations.Version {
	return revocations.Version{Number: l.Number, Date: l.ThisUpdate.Unix(), Coverage: l.Coverage,
		AddsOnly: pemfile.IsInitCA(l.Issuer.CommonName)}
}

// supersedes compares two lists of one series. Without a key ID, a new CA cannot be told from its namesake.
func (l *crl) supersedes(earlier *crl) bool {
	return l.version().Supersedes(earlier.version(), len(l.AuthorityKeyId) == 0)
}

// signerIn returns the CA in a bundle that has signed the list, or nil. bundle may be nil.
func (l *crl) signerIn(bundle *material) *x509.Certificate {
	if bundle == nil {
		return nil
	}
	for _, ca := range bundle.certificates {
		if ca.CheckSignature(l.SignatureAlgorithm, l.RawTBSRevocationList, l.Signature) == nil {
			return ca
		}
	}
	return nil
}

// hasDeltaWithoutBase reports whether a CRL file has a delta list, but no complete list of the same CA and scope.
func (m *material) hasDeltaWithoutBase() bool {
	return slices.ContainsFunc(m.lists, func(l *crl) bool {
		isBase := func(b *crl) bool { return !b.Delta && b.sameSeries(l) && b.Scope == l.Scope }
		return l.Delta && !slices.ContainsFunc(m.lists, isBase)
	})
}

// outlasts reports whether the revocations of l stay in force although the next file lacks them. bundle may be nil.
func (l *crl) outlasts(next, bundle *material) bool {
	if slices.ContainsFunc(next.lists, l.sameSeries) {
		return !slices.ContainsFunc(next.lists, func(n *crl) bool { return n.sameSeries(l) && n.supersedes(l) })
	}
	return l.signerIn(bundle) != nil
}

// inForce is the revocations that apply. It is immutable.
//
// Only a later list of the same CA takes a revocation back. Suppose that list 2 has revoked app, and the file is then
// replaced by list 1 from a backup, by a list 2 that revokes another client in a copy of the CA's directory, or by a
// file without a list of that CA. The new file applies, but app stays revoked while its CA is in the bundle. The reload
// counts as failing meanwhile, because a restart knows only the file. The same holds if the later list is partial: a
// delta list, or a list for another scope, can lack app although app is still revoked.
type inForce struct {
	file, bundle *material
	// kept is what the file lacks.
	kept revoked
}

// all is empty for nil.
func (f *inForce) all() []revoked {
	if f == nil {
		return nil
	}
	return []revoked{f.file.revoked, f.kept}
}

// next returns what is in force with these files. f may be nil.
func (f *inForce) next(file, bundle *material) *inForce {
	kept := revoked{}
	outlasts := map[*crl]bool{}
	for _, earlier := range f.all() {
		for number, lists := range earlier {
			for _, l := range lists {
				repeats := func(n *crl) bool { return n.issuer == l.issuer && (n.Indirect || !l.Indirect) }
				if slices.ContainsFunc(file.revoked[number], repeats) {
					continue
				}
				if _, known := outlasts[l]; !known {
					outlasts[l] = l.outlasts(file, bundle)
				}
				if outlasts[l] {
					kept[number] = append(kept[number], l)
				}
			}
		}
	}
	return &inForce{file, bundle, kept}
}

// updateRevocations follows the CRL file and the bundle, and fails while the file lacks a revocation that is in force.
// The caller holds s.mu.
func (s *Set) updateRevocations() error {
	file, bundle, f := s.crl.loaded(), s.ca.loaded(), s.revoked.Load()
	if file == nil {
		return nil
	}
	if f == nil || f.file != file || f.bundle != bundle {
		f = f.next(file, bundle)
		s.revoked.Store(f)
	}
	if len(f.kept) == 0 {
		return nil
	}
	var example string
	for number := range f.kept {
		example = max(example, number)
	}
	list := f.kept[example][0]
	return fmt.Errorf("%s: %w: %d, such as serial %s from list number %v of %q", s.crl.files[0], errRevocationsLost,
		len(f.kept), example, list.Number, list.issuer)
}
