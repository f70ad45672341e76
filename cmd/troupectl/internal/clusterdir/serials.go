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

// A revocation list names serial numbers, and a renewal keeps its key. With random serial numbers, an older copy of the
// directory could not revoke what a lost copy has renewed. So a serial number is a hash of the key and a generation:
//
//   - The renewal of a client or a peer certificate stays at generation 0, and so keeps its serial number. No host has
//     a client's certificate, and the host of a member that must be revoked is often lost.
//   - The renewal of a server certificate has the next generation, because browsers refuse a reused serial number. That
//     certificate gives no access to a member.
//
// Releases before 0.14.0 chose random serial numbers. unseenFile lists the names that may have such certificates, or
// other keys, of which this copy knows nothing.

const unseenFile = caFolder + "/unseen"

func serialOf(publicKey []byte, generation uint32) *big.Int {
	const hashBytes = 14
	sum := sha256.Sum256(publicKey)
	sum[0] = sum[0]&0x3f | 0x40 // all serial numbers are positive, and have the same length
	return new(big.Int).SetBytes(binary.BigEndian.AppendUint32(sum[:hashBytes], generation))
}

// generationOf fails for a random serial number.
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

// withUnseen returns the serial numbers of a certificate, and of the other renewals of its key that may be in use.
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

// doubtfulClients returns the clients for which a lost copy may have issued a certificate that withUnseen does not
// cover. An earlier release may have renewed one with a random serial number, and a revoked one may have a new key.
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

// doubtfulMembers returns the members whose peer certificate a lost copy of an earlier release may have renewed, and
// whose host has not shown its present one.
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

// CheckPendingRevocations fails for the revocations that this copy has made before Adopt, and that may miss a renewal
// of the lost copy. `cert revoke` could not know that at the time. A revocation that a host has is not pending.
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

// CheckRevoked fails if a lost copy of the directory may have issued certificates of these names that are still valid.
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

// Unseen returns the names whose revocation may leave a certificate valid, because a lost copy has issued that.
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
