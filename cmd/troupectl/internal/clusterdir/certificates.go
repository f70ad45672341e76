package clusterdir

import (
	"cmp"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/planner"
)

// memberPrefix begins the common name in a member's certificates. A client's name cannot contain a colon, so a member's
// certificate never authenticates as a client's user.
const memberPrefix = "member:"

// Kind is what a certificate is for.
type Kind string

// The kinds of certificate. A member has a Server certificate for its client port, and a Peer certificate for its
// peers. The peer CA signs Peer certificates, and the client CA signs Server and Client certificates.
const (
	CA     Kind = "ca"
	Server Kind = "server"
	Peer   Kind = "peer"
	Client Kind = "client"
)

var usages = map[Kind][]x509.ExtKeyUsage{
	Server: {x509.ExtKeyUsageServerAuth},
	Peer:   {x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	Client: {x509.ExtKeyUsageClientAuth},
}

// CertFile returns the name of the certificate's file.
func (k Kind) CertFile() string { return string(k) + ".crt" }

// KeyFile returns the name of the key's file.
func (k Kind) KeyFile() string { return string(k) + ".key" }

// Certificate describes a certificate that a CA has signed.
type Certificate struct {
	Name    string    `json:"name"`
	Kind    Kind      `json:"kind"`
	Serial  string    `json:"serial"`
	Expires time.Time `json:"expires"`
	Revoked bool      `json:"revoked"`
	Hosts   []string  `json:"hosts,omitempty"`
	// NoUser marks a client certificate without a common name, which therefore authenticates as no user. The certificate
	// stores Name in its organizational unit instead.
	NoUser bool `json:"no_user,omitempty"`

	public crypto.PublicKey
}

// Certificates returns the two CAs, followed by one certificate for each name and kind. That is the newest unrevoked
// certificate, or the newest of all if every one is revoked. After Adopt has merged in what a lost copy of the cluster
// directory had issued, an unrevoked certificate can be older than a revoked one.
func (d *Dir) Certificates() []Certificate {
	var authorities, leaves []Certificate
	for _, a := range []*authority{d.clientCA, d.peerCA} {
		authorities = append(authorities, d.describe(a, a.certificate))
		for _, issued := range slices.Backward(a.issued[1:]) {
			leaves = append(leaves, d.describe(a, issued))
		}
	}
	order := func(a, b Certificate) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind)) }
	valid := slices.DeleteFunc(slices.Clone(leaves), func(c Certificate) bool { return c.Revoked })
	leaves = append(valid, leaves...)
	slices.SortStableFunc(leaves, order)
	return append(authorities, slices.CompactFunc(leaves, func(a, b Certificate) bool { return order(a, b) == 0 })...)
}

func (d *Dir) describe(a *authority, issued *x509.Certificate) Certificate {
	name, isMember := strings.CutPrefix(issued.Subject.CommonName, memberPrefix)
	c := Certificate{Name: name, Serial: issued.SerialNumber.Text(16), Expires: issued.NotAfter,
		Revoked: a.revoked(issued), Hosts: slices.Clone(issued.DNSNames), public: issued.PublicKey}
	for _, ip := range issued.IPAddresses {
		c.Hosts = append(c.Hosts, ip.String())
	}
	switch {
	case issued.IsCA:
		c.Name = filepath.Base(a.stem)
		c.Kind = CA
	case a == d.peerCA:
		c.Kind = Peer
	case isMember:
		c.Kind = Server
	case name == "" && len(issued.Subject.OrganizationalUnit) > 0:
		c.Name = issued.Subject.OrganizationalUnit[0]
		c.Kind = Client
		c.NoUser = true
	default:
		c.Kind = Client
	}
	return c
}

// Held returns the unrevoked certificates of the named members and clients. If no names are given, it returns the
// unrevoked certificates of all members and clients.
func (d *Dir) Held(names ...string) []Certificate {
	return slices.DeleteFunc(d.Certificates(), func(c Certificate) bool {
		return c.Kind == CA || c.Revoked || len(names) > 0 && !slices.Contains(names, c.Name)
	})
}

// AddClient writes a client's folder, with a key and a certificate that authenticates as the user called name.
func (d *Dir) AddClient(name string, days int) error {
	return d.addClient(Certificate{Name: name, Kind: Client}, days)
}

// AddClientWithoutUser writes the folder of a client whose certificate allows a TLS connection but names no user.
// etcd's grpc-proxy and etcd's JSON gateway need such a certificate, because they reject one that names a user.
func (d *Dir) AddClientWithoutUser(name string, days int) error {
	if name == Root {
		return errors.New("root is the name of the administrator's certificate; choose another for one without a user")
	}
	return d.addClient(Certificate{Name: name, Kind: Client, NoUser: true}, days)
}

func (d *Dir) addClient(c Certificate, days int) error {
	folder := d.ClientFolder(c.Name)
	if err := cmp.Or(checkName(c.Name), d.checkUnused(c.Name, folder), d.checkSigners(Client)); err != nil {
		return err
	}
	trusted := encodeCertificates(d.clientCA.certificate)
	if err := writeFile(filepath.Join(folder, CAFile), trusted, publicMode); err != nil {
		return err
	}
	return d.issueWithKey(c, days)
}

// CheckJoining returns an error if the members cannot be added to the cluster directory.
func (d *Dir) CheckJoining(joining ...Member) (err error) {
	for _, m := range joining {
		err = cmp.Or(err, d.checkUnused(m.Name, d.MemberFolder(m.Name), filepath.Join(d.file(dataFolder), m.Name)))
		if d.FromEtcd != nil {
			err = cmp.Or(err, d.checkFormerAddress(m))
		}
	}
	return cmp.Or(err, checkMembers(slices.Concat(d.Members, joining)), d.checkSigners(Server, Peer))
}

// AddMember writes the folder of a member that joins the running cluster.
func (d *Dir) AddMember(m Member, days int) error {
	m.PlainClients, m.PlainPeers = d.Members[0].PlainClients, d.Members[0].PlainPeers
	members := append(slices.Clone(d.Members), m)
	if err := cmp.Or(d.CheckJoining(m), d.readSettings(members), d.readRecord()); err != nil {
		return err
	}
	d.Members = members
	if err := d.writeMember(m, planner.BootstrapSettings{Members: d.InitialCluster(), Learner: true}, days); err != nil {
		return err
	}
	if d.FromEtcd != nil {
		if err := d.inheritEtcdFiles(m); err != nil {
			return err
		}
	}
	return d.saveMembers()
}

func (d *Dir) checkUnused(name string, folders ...string) error {
	if len(d.Held(name)) > 0 {
		return fmt.Errorf("%s already has a certificate; renew it, or revoke it first to get a new key", name)
	}
	for _, folder := range folders {
		if _, err := os.Lstat(folder); !errors.Is(err, fs.ErrNotExist) {
			return cmp.Or(err, fmt.Errorf("%s exists; move it away, or choose another name", folder))
		}
	}
	return nil
}

// checkSigners returns an error if a CA for these kinds has expired, or lacks its private key. Callers use it before
// they write anything.
func (d *Dir) checkSigners(kinds ...Kind) error {
	for _, kind := range kinds {
		if _, err := d.issuer(kind).signer(d.now); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dir) issuer(kind Kind) *authority {
	if kind == Peer {
		return d.peerCA
	}
	return d.clientCA
}

func (d *Dir) folder(c Certificate) string {
	if c.Kind == Client {
		return d.ClientFolder(c.Name)
	}
	return d.MemberFolder(c.Name)
}

// LacksKey reports whether a certificate's key is gone from its folder.
func (d *Dir) LacksKey(c Certificate) bool {
	_, err := os.Stat(filepath.Join(d.folder(c), c.Kind.KeyFile()))
	return errors.Is(err, fs.ErrNotExist)
}

func (d *Dir) writeMember(m Member, a planner.BootstrapSettings, days int) error {
	if err := d.copyCredentials(m); err != nil { // first, so that missing credentials leave no files behind
		return err
	}
	config := d.Render(m, a)
	// Record the digest, so that apply recognizes this troupe.yaml as generated even if a person copies it to the host.
	digest := ParseConfig(config).Settings.Digest()
	if err := d.SaveRecord(d.record.Know(m.Host, digest).Know(planner.FolderPlace(m.Name), digest)); err != nil {
		return err
	}
	for name, data := range map[string][]byte{
		ConfigFile: config,
		CAFile:     encodeCertificates(d.clientCA.certificate),
		PeerCAFile: encodeCertificates(d.peerCA.certificate),
	} {
		if err := writeFile(filepath.Join(d.MemberFolder(m.Name), name), data, publicMode); err != nil {
			return err
		}
	}
	for _, kind := range []Kind{Server, Peer} {
		if err := d.issueWithKey(Certificate{Name: m.Name, Kind: kind, Hosts: m.hosts(kind)}, days); err != nil {
			return err
		}
	}
	return d.writeCRLs(m)
}

func (d *Dir) writeCRLs(m Member) (err error) {
	for name, data := range d.lists() {
		err = errors.Join(err, writeFile(filepath.Join(d.MemberFolder(m.Name), name), data, publicMode))
	}
	return err
}

func (d *Dir) issueWithKey(c Certificate, days int) error {
	key, err := createKey(filepath.Join(d.folder(c), c.Kind.KeyFile()))
	if err != nil {
		return err
	}
	c.public = key.Public()
	return d.issue(c, days)
}

// issue writes a new certificate with the name, kind, hosts and public key of c.
func (d *Dir) issue(c Certificate, days int) error {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: c.Name}, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usages[c.Kind]}
	if c.Kind != Client {
		template.Subject.CommonName = memberPrefix + c.Name
	}
	if c.NoUser {
		template.Subject = pkix.Name{OrganizationalUnit: []string{c.Name}}
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(c.Hosts))) {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	var err error
	if template.SerialNumber, err = d.issuer(c.Kind).nextSerial(c.Kind, c.public); err != nil {
		return err
	}
	issued, err := d.issuer(c.Kind).issue(template, c.public, d.now, days)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(d.folder(c), c.Kind.CertFile()), encodeCertificates(issued), publicMode)
}

// Renew issues a successor for each unrevoked certificate of the named members and clients, or of all of them if names
// is empty. further lists addresses to add to the certificates, and is allowed only if names is a single member. The
// private keys do not change, so a host never has a certificate with the wrong key while the files are being delivered.
func (d *Dir) Renew(names, further []string, days int) error {
	for _, name := range names {
		if len(d.Held(name)) == 0 {
			return fmt.Errorf("no member or client in %s is named %q, or it is revoked", d.Path, name)
		}
	}
	held := d.Held(names...)
	if len(further) > 0 && (len(names) != 1 || held[0].Kind == Client) {
		return errors.New("--add-address needs the name of one member")
	}
	further, err := parseHosts(further)
	for _, c := range held {
		err = cmp.Or(err, d.checkSigners(c.Kind))
	}
	if err != nil {
		return err
	}
	for _, c := range held {
		c.Hosts = append(c.Hosts, further...)
		if err := d.issue(c, days); err != nil {
			return err
		}
	}
	return nil
}

// CheckRevoking returns an error if a name is unknown, or if revoking the names would leave no member.
func (d *Dir) CheckRevoking(names ...string) error {
	for _, name := range names {
		if !slices.ContainsFunc(d.Certificates(), func(c Certificate) bool { return c.Kind != CA && c.Name == name }) {
			return fmt.Errorf("no member or client in %s is named %q", d.Path, name)
		}
	}
	switch {
	case slices.ContainsFunc(d.Members, func(m Member) bool { return !slices.Contains(names, m.Name) }):
		return nil
	case len(d.Members) == 1:
		return fmt.Errorf("%s is the only member; add another first", d.Members[0].Name)
	}
	return errors.New("that would leave no member; add another first")
}

// Revoke revokes every certificate that a member or client has ever had, because a renewed certificate has the same key
// as its predecessors. It moves the name's folder to revoked/, removes the name from Members, and returns the name's
// newest certificates. If Revoke fails halfway, calling it again completes the work.
func (d *Dir) Revoke(name string) ([]Certificate, error) {
	if err := d.CheckRevoking(name); err != nil {
		return nil, err
	}
	newest := d.Held(name)
	if len(newest) == 0 {
		newest = slices.DeleteFunc(d.Certificates(), func(c Certificate) bool { return c.Kind == CA || c.Name != name })
	}
	remaining := slices.DeleteFunc(slices.Clone(d.Members), func(m Member) bool { return m.Name == name })
	for i, c := range newest {
		if err := d.revokeAll(c); err != nil {
			return nil, err
		}
		newest[i].Revoked = true
	}
	for _, m := range remaining {
		if err := d.writeCRLs(m); err != nil {
			return nil, err
		}
	}
	if len(remaining) == len(d.Members) {
		return newest, nil
	}
	d.Members = remaining
	return newest, d.saveMembers()
}

// revokeAll revokes all certificates that c's CA has issued for c's name, and moves that name's folder to revoked/.
func (d *Dir) revokeAll(c Certificate) error {
	a := d.issuer(c.Kind)
	var all []*x509.Certificate
	for _, issued := range a.issued[1:] {
		if other := d.describe(a, issued); other.Name == c.Name {
			for _, serial := range withUnseen(issued, other.Kind) {
				all = append(all, &x509.Certificate{SerialNumber: serial})
			}
		}
	}
	if err := a.revoke(all, d.now); err != nil {
		return err
	}
	return d.setAside(c)
}
