package clusterdir

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"troupe/cmd/internal/pemfile"
	"troupe/proto/urltext"
)

// HostFiles holds the contents of troupe.yaml, the certificates and the revocation lists in one host's /etc/troupe.
type HostFiles struct {
	Files map[string][]byte
	// Listed means that the cluster has a member on the host.
	Listed bool
}

// Adopt updates an older copy of the cluster directory after the newest copy was lost. It takes the members,
// certificates and revocations that the lost copy has delivered to the hosts, and returns a description of each change.
// It accepts only certificates and revocation lists that this directory's CAs have signed. If Adopt fails halfway,
// calling it again completes the work.
func (d *Dir) Adopt(hosts []HostFiles) (changes []string, _ error) {
	for _, side := range []struct {
		kind Kind
		list string
	}{{Server, ClientCRLFile}, {Peer, PeerCRLFile}} {
		a := d.issuer(side.kind)
		for _, h := range hosts {
			taken, err := d.adoptCertificate(a, h.Files[side.kind.CertFile()])
			if err != nil {
				return changes, err
			}
			revoked, err := d.adoptRevocations(a, h.Files[side.list])
			if changes = slices.Concat(changes, taken, revoked); err != nil {
				return changes, err
			}
		}
		renewals, err := d.revokeRenewals(a)
		if changes = append(changes, renewals...); err != nil {
			return changes, err
		}
	}
	finished, err := d.finishRevocations()
	changes = append(changes, finished...)
	doubtful := slices.Concat(d.doubtfulClients(), d.doubtfulMembers(hosts))
	if err = cmp.Or(err, d.setRevokedAside(), d.noteUnseen(doubtful...)); err != nil {
		return changes, err
	}
	members := slices.DeleteFunc(slices.Clone(d.Members), func(m Member) bool { return !d.holdsPeer(m.Name) })
	for _, h := range hosts {
		m, valid := d.memberOn(h)
		i := slices.IndexFunc(members, func(other Member) bool { return other.Name == m.Name })
		switch {
		case !valid:
		case i < 0:
			members = append(members, m)
		case members[i].PeerURL() != m.PeerURL():
			members[i] = m
		}
	}
	if list := (Cluster{Members: members}).InitialCluster(); list != d.InitialCluster() {
		if err := checkMembers(members); err != nil || len(members) == 0 {
			return changes, errors.Join(err, errors.New("the members cannot be adopted; let all their hosts answer"))
		}
		d.Members = members
		changes = append(changes, "the members "+list)
	}
	if len(changes) == 0 {
		return nil, nil
	}
	for _, m := range d.Members {
		if err := d.writeCRLs(m); err != nil {
			return changes, err
		}
	}
	return changes, errors.Join(d.saveMembers(), d.readSettings(d.Members))
}

// finishRevocations completes the revocations of members that were begun with a newer copy of the cluster directory,
// which has been lost since.
//
// Suppose that the lost copy revoked m3. The hosts get the revocation of m3's server certificate at once, but the
// revocation of its peer certificate only after m3 has been removed from the cluster. If the copy was lost in between,
// Adopt finds only the first revocation on the hosts. So finishRevocations revokes each member whose only unrevoked
// certificate is its peer certificate.
func (d *Dir) finishRevocations() (changes []string, _ error) {
	for _, m := range slices.Clone(d.Members) {
		if held := d.Held(m.Name); len(held) == 1 && held[0].Kind == Peer && d.CheckRevoking(m.Name) == nil {
			if _, err := d.Revoke(m.Name); err != nil {
				return changes, err
			}
			changes = append(changes, "the revocation of "+m.Name+", which is still to be removed")
		}
	}
	return changes, nil
}

func (d *Dir) holdsPeer(name string) bool {
	return slices.ContainsFunc(d.peerCA.issued[1:], func(issued *x509.Certificate) bool {
		c := d.describe(d.peerCA, issued)
		return c.Name == name && !c.Revoked
	})
}

// signed returns the certificate in data if data contains exactly one and this CA has signed it. Otherwise it returns
// nil.
func (a *authority) signed(data []byte) *x509.Certificate {
	bundle, err := pemfile.ParseBundle(data)
	if err != nil || len(bundle.List) != 1 || bundle.List[0].CheckSignatureFrom(a.certificate) != nil {
		return nil
	}
	return bundle.List[0]
}

func sameKey(a, b *x509.Certificate) bool {
	return bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

// revokeRenewals revokes each certificate that has the same key as a revoked certificate. Such a pair arises if one
// copy of the cluster directory has renewed a certificate, which keeps the key, while the other copy has revoked it.
func (d *Dir) revokeRenewals(a *authority) (changes []string, _ error) {
	var renewals []*x509.Certificate
	for _, issued := range a.issued[1:] {
		lost := func(other *x509.Certificate) bool { return sameKey(issued, other) && a.revoked(other) }
		if c := d.describe(a, issued); !c.Revoked && slices.ContainsFunc(a.issued, lost) {
			renewals = append(renewals, issued)
			changes = append(changes, fmt.Sprintf("the revocation of a renewed %s certificate of %s", c.Kind, c.Name))
		}
	}
	if len(renewals) == 0 {
		return nil, nil
	}
	return changes, a.revoke(renewals, d.now)
}

// adoptCertificate adds a certificate from a host to the CA's list of issued certificates, if the CA has signed it and
// the list lacks it. If the certificate is a renewal of the one in the member's folder, it replaces that file too.
func (d *Dir) adoptCertificate(a *authority, data []byte) ([]string, error) {
	issued := a.signed(data)
	if issued == nil || slices.ContainsFunc(a.issued, issued.Equal) {
		return nil, nil
	}
	c := d.describe(a, issued)
	// The serial number is random, so the lost copy may have issued earlier renewals that this copy cannot revoke.
	if _, derived := generationOf(issued); !derived {
		if err := d.noteUnseen(c.Name); err != nil {
			return nil, err
		}
	}
	path := filepath.Join(d.folder(c), c.Kind.CertFile())
	old, _ := os.ReadFile(path) // the folder may have been deleted
	if own := a.signed(old); own != nil && sameKey(own, issued) && !own.NotBefore.After(issued.NotBefore) {
		if err := writeFile(path, data, publicMode); err != nil {
			return nil, err
		}
	}
	a.issued = append(a.issued, issued)
	slices.SortStableFunc(a.issued[1:], func(x, y *x509.Certificate) int { return x.NotBefore.Compare(y.NotBefore) })
	return []string{fmt.Sprintf("a %s certificate of %s", c.Kind, c.Name)},
		writeFile(a.stem+".issued", encodeCertificates(a.issued...), publicMode)
}

func (d *Dir) adoptRevocations(a *authority, data []byte) ([]string, error) {
	crl := parseCRL(data)
	if crl == nil || crl.CheckSignatureFrom(a.certificate) != nil {
		return nil, nil
	}
	var missing []*x509.Certificate
	for _, entry := range crl.RevokedCertificateEntries {
		if c := (&x509.Certificate{SerialNumber: entry.SerialNumber}); !a.revoked(c) {
			missing = append(missing, c)
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	if crl.Number != nil && (a.crl.Number == nil || crl.Number.Cmp(a.crl.Number) > 0) {
		a.crl.Number = crl.Number
	}
	return []string{fmt.Sprintf("%d revocations of %s", len(missing), filepath.Base(a.stem))}, a.revoke(missing, d.now)
}

// setRevokedAside moves the folder of each member or client whose certificate is revoked to revoked/.
func (d *Dir) setRevokedAside() error {
	for _, c := range d.Certificates() {
		data, _ := os.ReadFile(filepath.Join(d.folder(c), c.Kind.CertFile())) // the folder may have been deleted
		a := d.issuer(c.Kind)
		if issued := a.signed(data); c.Kind != CA && issued != nil && a.revoked(issued) {
			if err := d.setAside(d.describe(a, issued)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Dir) setAside(c Certificate) error {
	if err := os.MkdirAll(d.file(revokedFolder), folderMode); err != nil {
		return err
	}
	err := os.Rename(d.folder(c), filepath.Join(d.file(revokedFolder), fmt.Sprintf("%s-%.8s", c.Name, c.Serial)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// memberOn reconstructs a Member from a host's files. It returns false unless the cluster lists a member on that host,
// and the host has an unrevoked peer certificate from this directory's CA.
func (d *Dir) memberOn(h HostFiles) (Member, bool) {
	issued := d.peerCA.signed(h.Files[Peer.CertFile()])
	settings := ParseConfig(h.Files[ConfigFile]).Settings
	client, badClient := urltext.Parse(settings.Text("advertise-client-urls"))
	peer, badPeer := urltext.Parse(settings.Text("initial-advertise-peer-urls"))
	if !h.Listed || issued == nil || d.peerCA.revoked(issued) || badClient != nil || badPeer != nil {
		return Member{}, false
	}
	c := d.describe(d.peerCA, issued)
	m, err := ParseMember(fmt.Sprintf("%s=[%s]:%s:%s", c.Name, peer.Hostname(), client.Port(), peer.Port()))
	if listens, _ := m.listenURLs(); listens != settings.Text("listen-client-urls") {
		m.Further = slices.DeleteFunc(c.Hosts, func(host string) bool { return host == m.Host })
	}
	return m, err == nil
}
