package clusterdir

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/big"
	"os"
	"slices"
	"strings"
)

// This file derives the certificates' serial numbers from their keys.
//
// A revocation list contains serial numbers, and a renewed certificate keeps its key. Suppose that the administrator
// renews a certificate, loses the cluster directory, and continues with an older copy. If serial numbers were random,
// the older copy could not revoke the renewed certificate, and its key would stay usable. So a serial number consists
// of a hash of the public key and a counter, the generation:
//
//   - A client or peer certificate always has generation 0, so a renewal keeps its serial number. The older copy could
//     not learn a new number from the hosts: no host stores a client's certificate, and the host of a member that must
//     be revoked is often lost.
//   - Each renewal of a server certificate has the next generation, because browsers reject a reused serial number.
//     That is safe, because a server certificate gives no access to a member.
//
// Releases before 0.14.0 chose random serial numbers. The file unseenFile lists the members and clients for which a
// lost copy of the directory may have issued a certificate that the remaining copy cannot revoke: one with a random
// serial number, or one for another key.

const unseenFile = caFolder + "/unseen"

func serialOf(publicKey []byte, generation uint32) *big.Int {
	const hashBytes = 14
	sum := sha256.Sum256(publicKey)
	sum[0] = sum[0]&0x3f | 0x40 // all serial numbers are positive, and have the same length
	return new(big.Int).SetBytes(binary.BigEndian.AppendUint32(sum[:hashBytes], generation))
}

// generationOf returns the generation, the renewal counter in the last four bytes of a certificate's serial number.
// derived is false if serialOf did not derive the serial number from the certificate's key, as for the random numbers
// of releases before 0.14.0.
func generationOf(c *x509.Certificate) (generation uint32, derived bool) {
	generation = uint32(new(big.Int).And(c.SerialNumber, big.NewInt(math.MaxUint32)).Uint64())
	return generation, serialOf(c.RawSubjectPublicKeyInfo, generation).Cmp(c.SerialNumber) == 0
}

// nextSerial returns the serial number of a new certificate for a key.
func (a *authority) nextSerial(kind Kind, public crypto.PublicKey) (*big.Int, error) {
	key, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return nil, err
	}
	var next uint32
	for _, issued := range a.issued[1:] {
		generation, derived := generationOf(issued)
		if derived && kind == Server && slices.Equal(issued.RawSubjectPublicKeyInfo, key) {
			next = max(next, generation+1)
		}
	}
	return serialOf(key, next), nil
}

// withUnseen returns the serial numbers to revoke for c: its own, and those of other certificates for the same key that
// another copy of the cluster directory may have issued. A serial number consists of a hash of the key and a renewal
// counter, the generation. For a client or peer certificate, withUnseen adds generation 0. For a server certificate, it
// adds every generation before that of c, unless c has a random serial number from an earlier release.
func withUnseen(c *x509.Certificate, kind Kind) []*big.Int {
	serials := []*big.Int{c.SerialNumber}
	earlier, derived := generationOf(c)
	if kind != Server {
		return append(serials, serialOf(c.RawSubjectPublicKeyInfo, 0))
	}
	for generation := uint32(0); derived && generation < earlier; generation++ {
		serials = append(serials, serialOf(c.RawSubjectPublicKeyInfo, generation))
	}
	return serials
}

// doubtfulClients returns the clients for which a lost copy of the cluster directory may have issued a certificate that
// this copy cannot revoke, because it cannot derive the serial number from a key that it knows. There are two cases:
//   - The client's certificate has a random serial number, so a release before 0.14.0 may have renewed it with another.
//   - The client is revoked in this copy, so the lost copy may have given it a new key.
func (d *Dir) doubtfulClients() (names []string) {
	held := d.Held()
	for _, issued := range d.clientCA.issued[1:] {
		c := d.describe(d.clientCA, issued)
		_, derived := generationOf(issued)
		valid := slices.ContainsFunc(held, func(other Certificate) bool { return other.Name == c.Name })
		if c.Kind == Client && (!valid || !c.Revoked && !derived) {
			names = append(names, c.Name)
		}
	}
	return names
}

// doubtfulMembers returns the members that may have a peer certificate unknown to this copy of the cluster directory.
// Such a member has a peer certificate with a random serial number, as releases before 0.14.0 issued them, and a lost
// copy of the directory may have renewed it with another random number. A member is left out if one of the hosts has a
// peer certificate that the peer CA has signed for that member.
func (d *Dir) doubtfulMembers(hosts []HostFiles) (names []string) {
	shown := map[string]bool{}
	for _, h := range hosts {
		if issued := d.peerCA.signed(h.Files[Peer.CertFile()]); issued != nil {
			shown[d.describe(d.peerCA, issued).Name] = true
		}
	}
	for _, issued := range d.peerCA.issued[1:] {
		name := d.describe(d.peerCA, issued).Name
		if _, derived := generationOf(issued); !derived && !shown[name] {
			names = append(names, name)
		}
	}
	return names
}

// CheckPendingRevocations returns an error for the revocations that may be incomplete. It is called after Adopt, which
// updates an older copy of the cluster directory from the hosts once the newest copy is lost.
//
// Suppose that the administrator runs `cert revoke` with an older copy of the directory, and only then `apply --adopt`.
// If the revoked certificate has a random serial number, as before release 0.14.0, the lost copy may have renewed it
// with another number, and the renewal is still valid. `cert revoke` could not warn of that, because nothing showed yet
// that a copy was lost. A revocation that some host already has is not pending, and is not checked.
func (d *Dir) CheckPendingRevocations(hosts []HostFiles) error {
	var pending []Certificate
	for a, list := range map[*authority]string{d.clientCA: ClientCRLFile, d.peerCA: PeerCRLFile} {
		for _, issued := range a.issued[1:] {
			delivered := func(h HostFiles) bool {
				crl := parseCRL(h.Files[list])
				return crl != nil && listsSerial(crl, issued)
			}
			if _, derived := generationOf(issued); !derived && a.revoked(issued) && !slices.ContainsFunc(hosts, delivered) {
				pending = append(pending, d.describe(a, issued))
			}
		}
	}
	return d.CheckRevoked(pending)
}

// CheckRevoked returns an error if revoking the given certificates may not have shut out their member or client. That
// is so if a lost copy of the cluster directory may have issued another certificate for the same name, which this copy
// cannot revoke. Server certificates are ignored.
func (d *Dir) CheckRevoked(revoked []Certificate) error {
	unseen, err := d.Unseen()
	for _, name := range unseen {
		i := slices.IndexFunc(revoked, func(c Certificate) bool { return c.Name == name && c.Kind != Server })
		if i < 0 {
			continue
		}
		remedy := `If its key may have leaked, follow "Rotate a CA" in docs/security.md`
		if c := revoked[i]; c.Kind == Client && name != Root && !c.NoUser {
			remedy = fmt.Sprintf(`To shut it out, run "troupectl user delete %s", and give the application a certificate `+
				`and a user with another name. Or follow "Rotate a CA" in docs/security.md`, name)
		}
		err = errors.Join(err, fmt.Errorf("%s MAY STILL HAVE A VALID CERTIFICATE. All that this directory knows are "+
			"revoked. But apply --adopt has made it replace a lost copy, which may have issued others. %s", name, remedy))
	}
	return err
}

// Unseen returns the members and clients for which a lost copy of the directory may have issued a certificate that this
// copy cannot revoke.
func (d *Dir) Unseen() ([]string, error) {
	text, err := os.ReadFile(d.file(unseenFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

func (d *Dir) noteUnseen(names ...string) error {
	known, err := d.Unseen()
	if err != nil || len(names) == 0 {
		return err
	}
	names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(known, names))))
	return writeFile(d.file(unseenFile), []byte(strings.Join(names, "\n")+"\n"), publicMode)
}
