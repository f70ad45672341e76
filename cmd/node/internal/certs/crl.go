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

// countedSerialBits is the length of the longest serial number that is assumed to come from a CA's counter. Several CAs
// may have issued such a short number. A longer number is random or a timestamp, so it identifies one certificate no
// matter which CA has signed the revocation list.
const countedSerialBits = 32

var errRevocationsLost = errors.New("revocations are missing")

// crl is one revocation list without its entries.
type crl struct {
	*x509.RevocationList
	revocations.Coverage
	issuer string
}

// revoked maps the serial number of a certificate, in hexadecimal, to the revocation lists that contain that number.
type revoked map[string][]*crl

// find returns a revoked certificate from the other end of a connection, or nil if there is none.
//
// etcd compares only serial numbers. If two CAs both count from 1, revoking certificate 2 of the first CA makes etcd
// reject certificate 2 of the second CA as well. To avoid that, a certificate that the other end has presented matches
// a list with its serial number only in these cases:
//
//   - The serial number is longer than countedSerialBits.
//   - The list comes from the certificate's issuer, or from a CA above the issuer.
//   - The list is indirect. An indirect list revokes certificates of other CAs, so the number alone decides, as in
//     etcd.
//
// Unlike etcd, find also checks an intermediate CA that comes from the CA bundle. Only a list from that intermediate's
// own issuer can revoke it.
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

// isAbove reports whether the list comes from the issuer of c, or from a CA above that issuer in one of the chains.
func (l *crl) isAbove(c *x509.Certificate, chains [][]*x509.Certificate) bool {
	isFrom := func(ca *x509.Certificate) bool { return l.isFrom(ca.Subject.String(), ca.SubjectKeyId) }
	for _, chain := range chains {
		if i := slices.IndexFunc(chain, c.Equal); i >= 0 && slices.ContainsFunc(chain[i+1:], isFrom) {
			return true
		}
	}
	return l.isFrom(c.Issuer.String(), c.AuthorityKeyId)
}

// isFrom reports whether the list was issued by the CA with this name or this key ID. One match is enough, because a
// renewed CA may have kept only its name or only its key.
func (l *crl) isFrom(name string, keyID []byte) bool {
	return l.issuer == name || len(keyID) > 0 && bytes.Equal(l.AuthorityKeyId, keyID)
}

// sameSeries reports whether two lists have the same issuer name and the same key ID, so that their CRL numbers can be
// compared. The name is not enough, because a new CA with the same name counts from 1 again.
func (l *crl) sameSeries(other *crl) bool {
	return l.issuer == other.issuer && bytes.Equal(l.AuthorityKeyId, other.AuthorityKeyId)
}

func (l *crl) version() revocations.Version {
	return revocations.Version{Number: l.Number, Date: l.ThisUpdate.Unix(), Coverage: l.Coverage,
		AddsOnly: pemfile.IsInitCA(l.Issuer.CommonName)}
}

// supersedes reports whether the revocation list l replaces earlier, so that a revocation that l lacks has been taken
// back. Both lists must have the same issuer name and key ID (see sameSeries). Lists without a key ID may come from two
// CAs with the same name, so for such lists a later date counts as well as a higher CRL number. A list that covers less
// than earlier, or that comes from a CA of `troupectl init`, replaces nothing (see revocations.Version.Supersedes).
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

// outlasts reports whether the revocations of the list l stay in force although next, the new CRL file, lacks them. If
// next has lists with the same issuer name and key ID as l, the revocations stay unless one of those lists supersedes
// l. If next has no such list, they stay if the CA that has signed l is in the CA bundle. bundle may be nil.
func (l *crl) outlasts(next, bundle *material) bool {
	if slices.ContainsFunc(next.lists, l.sameSeries) {
		return !slices.ContainsFunc(next.lists, func(n *crl) bool { return n.sameSeries(l) && n.supersedes(l) })
	}
	return l.signerIn(bundle) != nil
}

// inForce holds the revocations that currently apply: those in the CRL file, and those kept from earlier versions of
// the file. It is immutable.
//
// Only a later list from the same CA takes a revocation back. Suppose that list 2 has revoked the client app, and that
// the file is then replaced by one of the following:
//
//   - List 1, from a backup.
//   - Another list 2, which was made in a copy of the CA's directory and revokes a different client.
//   - A file without any list from that CA.
//   - A later list that is partial. A delta list, or a list for another scope, can lack app although app is still
//     revoked.
//
// In each case the new file takes effect, but app stays revoked at least for as long as its CA is in the bundle, unless
// a later, complete list takes the revocation back. The reload is reported as failing during that time, because a
// restarted member would have only the revocations in the file.
type inForce struct {
	file, bundle *material
	// kept has the earlier revocations that are missing from file, but still apply.
	kept revoked
}

// all returns the revocations in the file and the kept revocations. It returns nil if f is nil.
func (f *inForce) all() []revoked {
	if f == nil {
		return nil
	}
	return []revoked{f.file.revoked, f.kept}
}

// next returns the revocations that are in force after the CRL file or the CA bundle has changed to file and bundle. f
// may be nil.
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

// updateRevocations updates s.revoked if the CRL file or the CA bundle has changed. It returns an error for as long as
// the CRL file lacks a revocation that is still in force. The caller holds s.mu.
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
