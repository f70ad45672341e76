package clusterdir

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/troupectl/internal/planner"
)

// Describe returns the cluster directory's part of the input for the planner, which decides the steps of `troupectl
// apply`. The result has one Host for each member, with only the address and the desired state filled in.
func (d *Dir) Describe() (planner.World, error) {
	dir := planner.Directory{Token: d.Token, Issued: map[string]bool{}, Record: d.record,
		Lists: describeFiles(d.lists())}
	for _, a := range []*authority{d.clientCA, d.peerCA} {
		for _, issued := range a.issued {
			c := d.describe(a, issued)
			dir.Issued[c.Serial], dir.Issued[hashOf(issued)] = true, true
			if c.Revoked && c.Kind == Peer {
				dir.Revoked = appendRevoked(dir.Revoked, a, issued, c)
			}
		}
	}
	w := planner.World{Directory: dir}
	initialMembers, joiners := 0, 0
	for _, m := range d.Members {
		files, err := d.memberFiles(m)
		if err != nil {
			return w, err
		}
		want := planner.Member{Name: m.Name, PeerURL: m.PeerURL(), Files: describeFiles(files), Folder: d.folderConfig(m)}
		rendered := ParseConfig(d.Render(m, planner.BootstrapSettings{}))
		if rendered.Broken != "" {
			return w, fmt.Errorf("the settings of %s: %s", m.Name, rendered.Broken)
		}
		want.Settings = rendered.Settings
		want.Mistakes = d.mistakes(m, want.Settings)
		if want.Folder.New {
			initialMembers++
		} else if want.Folder.Learner {
			joiners++
		}
		w.Hosts = append(w.Hosts, planner.Host{Address: m.Host, Want: want})
	}
	w.Directory.Unfounded = initialMembers > 0 && initialMembers+joiners == len(d.Members)
	d.describeEtcd(&w)
	return w, nil
}

// appendRevoked appends the serial numbers that the CA has revoked for a peer certificate. These can include the number
// of a renewal by another copy of the cluster directory (see withUnseen). A member may be using that renewal, so the
// planner must withhold its number too until the member has left the cluster.
func appendRevoked(list []planner.Revoked, a *authority, issued *x509.Certificate, c Certificate) []planner.Revoked {
	for _, number := range withUnseen(issued, Peer) {
		serial := number.Text(16)
		known := slices.ContainsFunc(list, func(r planner.Revoked) bool { return r.Serial == serial })
		if !known && a.revoked(&x509.Certificate{SerialNumber: number}) {
			list = append(list, planner.Revoked{Serial: serial, Name: c.Name, Addresses: c.Hosts})
		}
	}
	return list
}

func describeFiles(contents map[string][]byte) map[string]planner.File {
	files := map[string]planner.File{}
	for name, data := range contents {
		files[name] = DescribeFile(name, data)
	}
	return files
}

// DescribeFile returns a file's digest. For a .crt file that contains only certificates, it adds their serial numbers
// and hashes. For a .crl file with one revocation list, it adds the issuer and the revoked serial numbers.
func DescribeFile(name string, data []byte) planner.File {
	f := planner.File{Digest: fmt.Sprintf("%x", sha256.Sum256(data))}
	if crl := parseCRL(data); crl != nil && strings.HasSuffix(name, ".crl") {
		f.Issuer = crl.Issuer.String()
		for _, entry := range crl.RevokedCertificateEntries {
			f.Serials = append(f.Serials, entry.SerialNumber.Text(16))
		}
	} else if bundle, err := pemfile.ParseBundle(data); err == nil && bundle.Skipped == nil &&
		strings.HasSuffix(name, ".crt") {
		for _, c := range bundle.List {
			f.Serials = append(f.Serials, c.SerialNumber.Text(16))
			f.Hashes = append(f.Hashes, hashOf(c))
		}
	}
	slices.Sort(f.Serials)
	return f
}

func hashOf(c *x509.Certificate) string { return fmt.Sprintf("%x", sha256.Sum256(c.Raw)) }

// parseCRL returns nil unless data is exactly one revocation list, in PEM or DER.
func parseCRL(data []byte) *x509.RevocationList {
	if blocks, _, err := pemfile.Decode(data); err == nil && len(blocks) == 1 {
		data = blocks[0].Bytes
	}
	crl, _ := x509.ParseRevocationList(data)
	return crl
}

func (d *Dir) lists() map[string][]byte {
	return map[string][]byte{
		ClientCRLFile: d.clientCA.encodeCRL(), ClientDERFile: d.clientCA.crl.Raw,
		PeerCRLFile: d.peerCA.encodeCRL(), PeerDERFile: d.peerCA.crl.Raw,
	}
}

// leftover matches the files in a folder that editors and file managers leave behind.
var leftover = regexp.MustCompile(`^[.#]|~$|^troupe\.yaml`)

// memberFiles returns the files that belong in a member's /etc/troupe, by name, except troupe.yaml.
//
// The files in members/NAME/ of the cluster directory normally take precedence, because a rotation of the CAs begins by
// editing them. If that folder lacks a certificate or a revocation list, for example because the folder was deleted,
// the file is rebuilt from ca/. Private keys cannot be rebuilt. A revocation list in ca/ overrides the folder's list
// from the same issuer, because a failed `cert revoke` may not have updated the folder. If the shared settings use the
// directory's file with the access keys of the backup's bucket, that file overrides the folder's copy too.
func (d *Dir) memberFiles(m Member) (map[string][]byte, error) {
	files := d.lists()
	files[CAFile] = encodeCertificates(d.clientCA.certificate)
	files[PeerCAFile] = encodeCertificates(d.peerCA.certificate)
	for _, a := range []*authority{d.clientCA, d.peerCA} {
		for _, issued := range a.issued[1:] {
			if c := d.describe(a, issued); c.Name == m.Name && c.Kind != Client && !c.Revoked {
				files[c.Kind.CertFile()] = encodeCertificates(issued)
			}
		}
	}
	entries, err := os.ReadDir(d.MemberFolder(m.Name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		name := entry.Name()
		if entry.IsDir() || leftover.MatchString(name) {
			continue
		}
		data, err := pemfile.Read(filepath.Join(d.MemberFolder(m.Name), name))
		if err != nil {
			return nil, err
		}
		if issuer := DescribeFile(name, data).Issuer; issuer == "" || issuer != DescribeFile(name, files[name]).Issuer {
			files[name] = data
		}
	}
	if credentials, err := os.ReadFile(d.file(credentialsFile)); err == nil &&
		d.settings.text(keyCredentials) == deliveredCredentials {
		files[credentialsFile] = credentials
	}
	return files, nil
}

// Content returns the bytes of the file called name that `troupectl apply` is about to deliver to a member's host. f
// describes the expected content. If f has no Digest, the file is a peer revocation list with only the serial numbers
// f.Serials, which Content signs anew. For a revoked member, the argument member is "", and only revocation lists are
// available.
func (d *Dir) Content(member, name string, f planner.File) ([]byte, error) {
	if f.Digest == "" {
		der, err := d.peerCA.partialCRL(f.Serials, d.now)
		if name == PeerDERFile || err != nil {
			return der, err
		}
		return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}), nil
	}
	files := d.lists()
	if m, listed := d.Member(member); listed && DescribeFile(name, files[name]).Digest != f.Digest {
		var err error
		if files, err = d.memberFiles(m); err != nil {
			return nil, err
		}
	}
	if DescribeFile(name, files[name]).Digest != f.Digest {
		return nil, fmt.Errorf("%s of %s has just changed; run apply again", name, member)
	}
	return files[name], nil
}

// partialCRL signs a revocation list that contains only the given serial numbers, and returns it in DER. `troupectl
// apply` uses it to hold back the revocation of a member that has not been removed from the cluster yet.
func (a *authority) partialCRL(serials []string, now time.Time) ([]byte, error) {
	key, err := a.signer(now)
	if err != nil {
		return nil, err
	}
	entries := slices.DeleteFunc(slices.Clone(a.crl.RevokedCertificateEntries), func(e x509.RevocationListEntry) bool {
		return !slices.Contains(serials, e.SerialNumber.Text(16))
	})
	return x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: a.crl.Number,
		ThisUpdate: a.crl.ThisUpdate, NextUpdate: a.crl.NextUpdate, RevokedCertificateEntries: entries}, a.certificate, key)
}

// Member returns the member with the given name, and whether it exists.
func (c Cluster) Member(name string) (Member, bool) {
	if i := slices.IndexFunc(c.Members, func(m Member) bool { return m.Name == name }); i >= 0 {
		return c.Members[i], true
	}
	return Member{}, false
}

// FormerURLs returns the client URLs at which a revoked member may still serve. It reads them from the member's
// troupe.yaml in revoked/. If that file is gone, it combines the addresses in the member's certificate with the default
// client port.
func (d *Dir) FormerURLs(r planner.Revoked) (urls []string) {
	folders, _ := fs.Glob(os.DirFS(d.Path), revokedFolder+"/"+r.Name+"-*") // valid names contain no glob characters
	for _, folder := range folders {
		text, _ := os.ReadFile(filepath.Join(d.file(folder), ConfigFile))
		if s := ParseConfig(text).Settings; s.Text("name") == r.Name {
			urls = append(urls, strings.Split(s.Text("advertise-client-urls"), ",")[0])
		}
	}
	if len(urls) > 0 {
		return urls
	}
	for _, address := range r.Addresses {
		urls = append(urls, memberURL(d.Members[0].PlainClients, address, defaultClientPort))
	}
	return urls
}

// RootTLS returns a TLS client configuration with root's certificate and the CA from clients/root/.
func (d *Dir) RootTLS() (*tls.Config, error) {
	file := func(name string) string { return filepath.Join(d.ClientFolder(Root), name) }
	pair, err := tls.LoadX509KeyPair(file(Client.CertFile()), file(Client.KeyFile()))
	if err != nil {
		return nil, fmt.Errorf(`root's certificate is needed: %w; after "troupectl cert revoke root", `+
			`"troupectl cert client root" writes a new one`, err)
	}
	trusted, err := pemfile.ReadBundle(file(CAFile))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file(CAFile), err)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, RootCAs: trusted.Pool()}, nil
}

// BackupCredentials returns the path of the file with the bucket's access keys in the cluster directory, or "" if the
// shared settings do not use that file.
func (d *Dir) BackupCredentials() string {
	if d.settings.text(keyCredentials) != deliveredCredentials {
		return ""
	}
	return d.file(credentialsFile)
}

// CheckBackupDir returns an error if the troupe service could not use dir for the continuous backup.
func CheckBackupDir(dir string) error {
	if !filepath.IsAbs(dir) {
		return fmt.Errorf("backup-url must be the directory's full path, and not %q", dir)
	}
	return checkServiceDir(dir)
}

// BackupDropIn returns the lines of a systemd drop-in that lets the troupe service write its backup to dir. The "-"
// before the path in ReadWritePaths= lets the member start even if dir does not exist.
func BackupDropIn(dir string) []string {
	dir = strings.ReplaceAll(dir, "%", "%%")
	return []string{"[Unit]", `RequiresMountsFor="` + dir + `"`, "[Service]", `ReadWritePaths="-` + dir + `"`}
}

// DropInDir is the inverse of BackupDropIn. generated reports whether text is exactly BackupDropIn's output for dir.
func DropInDir(text string) (dir string, generated bool) {
	_, dir, _ = strings.Cut(text, `RequiresMountsFor="`)
	dir, _, _ = strings.Cut(dir, `"`)
	dir = strings.ReplaceAll(dir, "%%", "%")
	return dir, strings.TrimSpace(text) == strings.Join(BackupDropIn(dir), "\n")
}
