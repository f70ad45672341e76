package certs

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"troupe/cmd/node/internal/revocations"
	"troupe/proto"
)

// The client side refuses the certificates that any member's list has revoked. The peer side does not: a new member's
// folder can revoke a member that the quorum still needs, and without a quorum no list could take that back.

// examplesMax keeps a log line short.
const examplesMax = 20

// sharing connects a Set to the revocations that raft replicates.
type sharing struct {
	published func() *proto.Revocations
	decoder   *revocations.Decoder

	// mu guards the result of OwnLists, and the files from which it was made.
	mu           sync.Mutex
	file, bundle *material
	own          *OwnLists
}

// OwnLists is what a member can share of its CRL file. It is immutable.
type OwnLists struct {
	// Lists are signed by a trusted CA, and within revocations.ListMax.
	Lists []*revocations.List
	// Unsigned and TooLong count the revocations of the other lists, which apply only on this member.
	Unsigned, TooLong int
}

// Share makes the Set refuse the published revocations too. published must not wait.
func (s *Set) Share(published func() *proto.Revocations, decoder *revocations.Decoder) {
	s.shared.Store(&sharing{published: published, decoder: decoder, own: &OwnLists{}})
}

// CloseRevoked ends the open connections that the revocations no longer admit, without waiting for the next Poll.
func (s *Set) CloseRevoked() { s.checkOpen(time.Now()) }

// sharedRevocations returns nil before Share.
func (s *Set) sharedRevocations() *proto.Revocations {
	if shared := s.shared.Load(); shared != nil {
		return shared.published()
	}
	return nil
}

// signerID is revocations.List.Signer. A CA and its renewal have the same one.
func signerID(ca *x509.Certificate) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(slices.Concat(ca.RawSubject, ca.RawSubjectPublicKeyInfo)))
}

// OwnLists may be called after Share. It returns the same pointer until the CRL file or the CA bundle changes.
func (s *Set) OwnLists() *OwnLists {
	shared, file, bundle := s.shared.Load(), s.crl.loaded(), s.ca.loaded()
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if file != shared.file || bundle != shared.bundle {
		shared.file, shared.bundle, shared.own = file, bundle, shareable(file, bundle)
	}
	return shared.own
}

// shareable checks the signatures, which a member otherwise ignores, as etcd does. A list from anybody else could take
// back a revocation on all members, or add one that no CA can take back.
func shareable(file, bundle *material) *OwnLists {
	own := &OwnLists{}
	if file == nil {
		return own
	}
	serials := map[*crl][]string{}
	for serial, lists := range file.revoked {
		for _, l := range lists {
			serials[l] = append(serials[l], serial)
		}
	}
	for _, l := range file.lists {
		switch signer := l.signerIn(bundle); {
		case signer == nil:
			own.Unsigned += len(serials[l])
		case len(serials[l]) > revocations.ListMax:
			own.TooLong += len(serials[l])
		default:
			slices.Sort(serials[l])
			own.Lists = append(own.Lists,
				&revocations.List{Signer: signerID(signer), Version: l.version(), Serials: slices.Compact(serials[l])})
		}
	}
	return own
}

// NotInOwnFile counts the shared revocations by CAs in the bundle that the member's CRL file lacks. It also returns
// the serial numbers of the first few.
func (s *Set) NotInOwnFile(records []*revocations.Record) (count int, examples []string) {
	var own revoked
	if file := s.crl.loaded(); file != nil {
		own = file.revoked
	}
	t := s.trust.Load()
	for _, r := range records {
		if t == nil || t.signers[r.Signer] == nil || !containsCA(t.bundle.certificates, t.signers[r.Signer]) {
			continue
		}
		for _, number := range r.Serials {
			if own[number] != nil {
				continue
			}
			if count++; count <= examplesMax {
				examples = append(examples, number)
			}
		}
	}
	return count, examples
}

// findShared returns a certificate of the other end that a shared record revokes, or nil.
//
// The records of a CA stay in the database for good, but apply only while this member trusts that CA. Otherwise they
// match as in revoked.find, except that the signer is known by its key. So a new CA with the same name, which counts
// from 1 again, is not affected.
func (s *Set) findShared(state tls.ConnectionState) *x509.Certificate {
	shared, t := s.shared.Load(), s.trust.Load()
	if shared == nil || t == nil {
		return nil
	}
	records := shared.decoder.Decode(shared.published())
	if len(records) == 0 {
		return nil
	}
	signers := maps.Clone(t.signers)
	for _, chain := range state.VerifiedChains {
		for _, ca := range chain[1:] { // the caller may have sent an intermediate CA that only other members have
			signers[signerID(ca)] = ca
		}
	}
	for _, chain := range append([][]*x509.Certificate{state.PeerCertificates}, state.VerifiedChains...) {
		for i, c := range chain {
			serial := c.SerialNumber.Text(16)
			for _, r := range records {
				signer := signers[r.Signer]
				if signer == nil || !r.Has(serial) {
					continue
				}
				presented := slices.ContainsFunc(state.PeerCertificates, c.Equal)
				if presented && (r.Indirect || c.SerialNumber.BitLen() > countedSerialBits) || isBelow(signer, chain[i:]) {
					return c
				}
			}
		}
	}
	return nil
}

// isBelow reports whether a CA has signed one of the certificates. A root's signature of itself does not count.
func isBelow(ca *x509.Certificate, chain []*x509.Certificate) bool {
	return slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return !sameCA(c, ca) && bytes.Equal(c.RawIssuer, ca.RawSubject) &&
			ca.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
	})
}
