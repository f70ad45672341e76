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

// Members share their revocation lists for clients through raft, so each member rejects a client certificate that any
// member's list has revoked. A list is shared only if a CA in the member's bundle has signed it, and it has at most
// revocations.ListMax entries.
//
// The lists for peers are not shared. The files with which a new member is set up can revoke the certificate of a
// member that the quorum still needs. If all members applied that revocation, the cluster would lose its quorum, and
// without a quorum no later list could take the revocation back.

// examplesMax limits how many serial numbers NotInOwnFile returns, to keep the log line about them short.
const examplesMax = 20

// sharing connects a Set to the revocations that raft replicates.
type sharing struct {
	published func() *proto.Revocations
	decoder   *revocations.Decoder

	// mu guards own, which is the cached result of OwnLists, and file and bundle, from which own was computed.
	mu           sync.Mutex
	file, bundle *material
	own          *OwnLists
}

// OwnLists is the part of a member's CRL file that the member can share with the other members. It is immutable.
type OwnLists struct {
	// Lists has the lists that are signed by a CA in the bundle, and have at most revocations.ListMax entries.
	Lists []*revocations.List
	// Unsigned counts the revocations in lists that no CA in the bundle has signed, and TooLong those in lists with too
	// many entries. These revocations are not shared, and apply only on this member.
	Unsigned, TooLong int
}

// Share makes the Set also reject the certificates that the members' shared revocations list. published returns those
// revocations, and must not block.
func (s *Set) Share(published func() *proto.Revocations, decoder *revocations.Decoder) {
	s.shared.Store(&sharing{published: published, decoder: decoder, own: &OwnLists{}})
}

// CloseRevoked checks the open connections at once, without waiting for the next Poll, and closes those whose
// certificate has been revoked.
func (s *Set) CloseRevoked() { s.checkOpen(time.Now()) }

// sharedRevocations returns the revocations that the members have shared. It returns nil until Share has been called.
func (s *Set) sharedRevocations() *proto.Revocations {
	if shared := s.shared.Load(); shared != nil {
		return shared.published()
	}
	return nil
}

// signerID returns the ID of a CA for revocations.List.Signer. The ID is a hash of the CA's subject and public key, so
// a renewed CA keeps its ID.
func signerID(ca *x509.Certificate) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(slices.Concat(ca.RawSubject, ca.RawSubjectPublicKeyInfo)))
}

// OwnLists returns the revocation lists that this member can share. It must not be called before Share. It returns the
// same pointer until the CRL file or the CA bundle changes.
func (s *Set) OwnLists() *OwnLists {
	shared, file, bundle := s.shared.Load(), s.crl.loaded(), s.ca.loaded()
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if file != shared.file || bundle != shared.bundle {
		shared.file, shared.bundle, shared.own = file, bundle, shareable(file, bundle)
	}
	return shared.own
}

// shareable selects the lists in a CRL file that may be shared with the other members. For its own use a member ignores
// the signature of a list, as etcd does, but a shared list must be signed by a CA in bundle. Otherwise a list from
// anybody could take back a revocation on all members, or add a revocation that no CA can take back.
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

// NotInOwnFile counts the revocations that the members have shared through raft (records), but that are missing from
// this member's CRL file. It considers only the records of CAs that are in the member's bundle. It also returns the
// first examplesMax of the missing serial numbers.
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

// findShared returns a certificate from the other end of a connection that a shared revocation record revokes, or nil.
// A record is a revocation list that a member has published to all members through raft.
//
// The records of a CA stay in the database for ever, but they apply only while this member trusts that CA. A record
// matches a certificate by the same rules as a list in revoked.find, except that the record identifies its CA by the
// public key. So the record does not affect a new CA with the same name, whose serial numbers start from 1 again.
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
		for _, ca := range chain[1:] { // the caller may have sent an intermediate CA that is only in other members' bundles
			signers[signerID(ca)] = ca
		}
	}
	for _, chain := range append([][]*x509.Certificate{state.PeerCertificates}, state.VerifiedChains...) {
		for i, c := range chain {
			serial := c.SerialNumber.Text(16)
			// A chain ends at a CA in the bundle. The issuer of that CA is not part of the chain, so its records concern only
			// that CA's own certificate.
			upwards := chain[i:max(i+1, len(chain)-1)]
			for _, r := range records {
				signer := signers[r.Signer]
				if signer == nil || !r.Has(serial) {
					continue
				}
				presented := slices.ContainsFunc(state.PeerCertificates, c.Equal)
				if presented && (r.Indirect || c.SerialNumber.BitLen() > countedSerialBits) || isBelow(signer, upwards) {
					return c
				}
			}
		}
	}
	return nil
}

// isBelow reports whether ca has signed one of the certificates in chain. The signature of a root CA on its own
// certificate does not count.
func isBelow(ca *x509.Certificate, chain []*x509.Certificate) bool {
	return slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return !sameCA(c, ca) && bytes.Equal(c.RawIssuer, ca.RawSubject) &&
			ca.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
	})
}
