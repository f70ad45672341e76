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

// The copies of etcd's main TLS files, in a member's folder and in /etc/troupe.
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
	// commonEtcdFile matches the files that do not depend on the member's address.
	commonEtcdFile = regexp.MustCompile(`ca\.crt$|-crl$|^etcd-jwt-`)
)

// etcdFilesIn returns the copies of etcd's files that the settings name.
func etcdFilesIn(s planner.Settings) (names []string) {
	for _, value := range s {
		for _, match := range etcdFile.FindAllStringSubmatch(value, -1) {
			names = append(names, match[1])
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// MissingEtcdFiles returns the files that a member's settings name, and that its folder lacks.
func (d *Dir) MissingEtcdFiles(m Member) []string {
	return slices.DeleteFunc(etcdFilesIn(ParseConfig(d.Render(m, planner.BootstrapSettings{})).Settings),
		func(name string) bool {
			_, err := os.Stat(filepath.Join(d.MemberFolder(m.Name), name))
			return err == nil
		})
}

// inheritEtcdFiles gives a joining member the CAs of the others, and the certificates of a predecessor at its address.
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

// revokedFolderAt returns the folder of the member at an address that was revoked last, or "".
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

// checkFormerAddress refuses own settings that still have the address of a revoked member with this name.
func (d *Dir) checkFormerAddress(m Member) error {
	text, _ := os.ReadFile(d.OwnSettingsFile(m.Name)) // without the file there is nothing to refuse
	for address, h := range d.FromEtcd.Hosts {
		named := regexp.MustCompile(`//\[?` + regexp.QuoteMeta(address) + `\]?:`)
		if h.Settings.Text("name") == m.Name && address != m.Host && named.Match(text) {
			return fmt.Errorf("%s has the address %s of the former %s; put the new address there, or remove the file",
				d.OwnSettingsFile(m.Name), address, m.Name)
		}
	}
	return nil
}

// checkEtcdFiles refuses renewed or new files with which a member could not start, or would lose its peers.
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
	if err != nil || m.PlainPeers || len(d.Members) == 1 { // the planner asks for a file that is missing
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

// EtcdCertificates returns the certificates that the members and the administrator use in a cluster from etcd.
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
