package clusterdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/troupectl/internal/planner"
)

// The names under which copies of etcd's main TLS files are kept, in a member's folder and in /etc/troupe.
const (
	EtcdServerCert = "etcd-server.crt"
	EtcdServerKey  = "etcd-server.key"
	EtcdCA         = "etcd-ca.crt"
	EtcdPeerCert   = "etcd-peer.crt"
	EtcdPeerKey    = "etcd-peer.key"
	EtcdPeerCA     = "etcd-peer-ca.crt"
)

var (
	etcdFile = regexp.MustCompile(`["=]` + ConfigDir + `/(etcd-[\w.-]+)`)
	// commonEtcdFile matches the names of the files that do not depend on a member's address: CA certificates, revocation
	// lists and JWT keys.
	commonEtcdFile = regexp.MustCompile(`ca\.crt$|-crl$|^etcd-jwt-`)
)

// etcdFilesIn returns the names of the /etc/troupe/etcd-* files that the settings refer to.
func etcdFilesIn(s planner.Settings) (names []string) {
	for _, value := range s {
		for _, match := range etcdFile.FindAllStringSubmatch(value, -1) {
			names = append(names, match[1])
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// MissingEtcdFiles returns the names of the etcd-* files that a member's settings refer to, but that the member's
// folder lacks.
func (d *Dir) MissingEtcdFiles(m Member) []string {
	return slices.DeleteFunc(etcdFilesIn(ParseConfig(d.Render(m, planner.BootstrapSettings{})).Settings),
		func(name string) bool {
			_, err := os.Stat(filepath.Join(d.MemberFolder(m.Name), name))
			return err == nil
		})
}

// inheritEtcdFiles copies missing etcd-* files into the folder of a joining member. Those are the copies of etcd's
// certificates and keys that a cluster keeps using after it was taken over from etcd. Files that all members share,
// such as CA certificates, come from another member's folder. The member's own certificates and keys come from the
// folder of a revoked member at the same address, if there is one.
func (d *Dir) inheritEtcdFiles(m Member) error {
	predecessor := d.revokedFolderAt(m.Host)
	for _, name := range d.MissingEtcdFiles(m) {
		var sources []string
		if commonEtcdFile.MatchString(name) {
			for _, other := range d.Members {
				sources = append(sources, d.MemberFolder(other.Name))
			}
		} else if predecessor != "" {
			sources = []string{predecessor}
		}
		for _, folder := range sources {
			data, err := os.ReadFile(filepath.Join(folder, name))
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err == nil {
				err = writeFile(filepath.Join(d.MemberFolder(m.Name), name), data, secretMode)
			}
			if err != nil {
				return err
			}
			break
		}
	}
	return nil
}

// revokedFolderAt returns the folder in revoked/ of the most recent member at the address, or "" if there is none.
func (d *Dir) revokedFolderAt(address string) string {
	files, _ := fs.Glob(os.DirFS(d.Path), revokedFolder+"/*/"+Peer.CertFile()) // the pattern is valid
	for _, issued := range slices.Backward(d.peerCA.issued[1:]) {
		for _, file := range files {
			bundle, err := pemfile.ReadBundle(d.file(file))
			if err == nil && bundle.List[0].Equal(issued) && issued.VerifyHostname(address) == nil {
				return filepath.Dir(d.file(file))
			}
		}
	}
	return ""
}

// checkFormerAddress guards against an outdated settings-NAME.yaml, the file with one member's own settings. Suppose
// that m3, which came from etcd, was revoked, and that a new m3 joins at another address. If settings-m3.yaml still
// contains the old address, checkFormerAddress returns an error.
func (d *Dir) checkFormerAddress(m Member) error {
	text, _ := os.ReadFile(d.OwnSettingsFile(m.Name)) // a missing file contains no old address
	for address, h := range d.FromEtcd.Hosts {
		named := regexp.MustCompile(`//\[?` + regexp.QuoteMeta(address) + `\]?:`)
		if h.Settings.Text("name") == m.Name && address != m.Host && named.Match(text) {
			return fmt.Errorf("%s has the address %s of the former %s; put the new address there, or remove the file",
				d.OwnSettingsFile(m.Name), address, m.Name)
		}
	}
	return nil
}

// checkEtcdFiles checks the etcd-* certificates and keys in a member's folder. Those are copies of the TLS files of the
// etcd cluster that was taken over, and the operator renews them by hand. checkEtcdFiles returns an error if the member
// could not start with them, or if its peers would reject its certificate.
func (d *Dir) checkEtcdFiles(m Member, folders map[string]map[string][]byte) error {
	files := folders[m.Name]
	refuse := func(name string, err error) error {
		return fmt.Errorf("%s: %w. Put the right file there", filepath.Join(d.MemberFolder(m.Name), name), err)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		stem, isCertificate := strings.CutSuffix(name, ".crt")
		if !isCertificate || !strings.HasPrefix(name, "etcd-") {
			continue
		}
		if _, err := pemfile.ParseBundle(files[name]); err != nil {
			return refuse(name, err)
		}
		if key, exists := files[stem+".key"]; exists {
			if _, _, err := pemfile.ParsePair(files[name], key); err != nil {
				return refuse(stem+".key", fmt.Errorf("it is not the key of %s: %w", name, err))
			}
		}
	}
	chain, err := pemfile.ParseBundle(files[EtcdPeerCert])
	if err != nil || m.PlainPeers || len(d.Members) == 1 { // the planner reports a missing file
		return nil
	}
	if err := chain.List[0].VerifyHostname(m.Host); err != nil {
		return refuse(EtcdPeerCert, err)
	}
	for _, other := range d.Members {
		trusted, err := pemfile.ParseBundle(folders[other.Name][EtcdPeerCA])
		if err == nil && other.Name != m.Name && !signsAny(trusted.List, chain.List) {
			return refuse(EtcdPeerCert, fmt.Errorf("it is not from a CA in the %s of %s", EtcdPeerCA, other.Name))
		}
	}
	return nil
}

// EtcdCertificates returns the CAs and certificates that the members and the administrator use in a cluster that was
// taken over from etcd.
func (d *Dir) EtcdCertificates() []Certificate {
	authorities, leaves := []Certificate{}, []Certificate{}
	read := func(folder, file, name string, kind Kind) {
		bundle, _ := pemfile.ReadBundle(filepath.Join(folder, file)) // a member without TLS has no such file
		for i, found := range bundle.List {
			c := Certificate{Name: name, Kind: kind, Serial: found.SerialNumber.Text(16), Expires: found.NotAfter,
				Hosts: slices.Clone(found.DNSNames)}
			for _, ip := range found.IPAddresses {
				c.Hosts = append(c.Hosts, ip.String())
			}
			if kind != CA && i == 0 {
				leaves = append(leaves, c)
				continue
			}
			c.Name, c.Kind = cmp.Or(found.Subject.CommonName, file), CA
			if !slices.ContainsFunc(authorities, func(o Certificate) bool { return o.Name == c.Name && o.Serial == c.Serial }) {
				authorities = append(authorities, c)
			}
		}
	}
	for _, m := range d.Members {
		folder := d.MemberFolder(m.Name)
		read(folder, EtcdCA, "", CA)
		read(folder, EtcdPeerCA, "", CA)
		read(folder, EtcdPeerCert, m.Name, Peer)
		read(folder, EtcdServerCert, m.Name, Server)
	}
	read(d.ClientFolder(Root), Client.CertFile(), Root, Client)
	return append(authorities, leaves...)
}
