package clusterdir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/planner"
	"troupe/proto/urltext"
)

// A directory from `init --from-etcd` has CAs and certificates like any other, but they only identify the hosts to
// apply. The members serve with copies of etcd's files, whose CA stays with the operator.

// The sections of troupe.yaml that have the TLS settings.
const (
	ClientSection = "client-transport-security"
	PeerSection   = "peer-transport-security"
)

// FromEtcd is what init has read of a running etcd cluster. It never changes afterwards.
type FromEtcd struct {
	// Release is etcd's major and minor version, such as 3.5.
	Release string `json:"release"`
	// Sections has the TLS sections of every member that has none in its own settings.
	Sections map[string]Settings `json:"sections,omitempty"`
	// Hosts are by the address of their member.
	Hosts map[string]EtcdHost `json:"hosts"`
}

// EtcdHost is etcd's installation on one host.
type EtcdHost struct {
	Program string `json:"program"`
	DataDir string `json:"data_dir"`
	// Owner is the user and the group of the data, as chown takes them.
	Owner string `json:"owner"`
	// ClientURL is where init has reached the member.
	ClientURL string `json:"client_url"`
	// ConfigFile is etcd's --config-file, if it has one.
	ConfigFile string `json:"config_file,omitempty"`
	// Digests identify etcd's settings, by the unit or file that has them.
	Digests map[string]string `json:"digests"`
	// Files has the paths of the certificates and keys, by the names of their copies in the member's folder.
	Files map[string]string `json:"files,omitempty"`
	// Settings are those of the troupe.yaml that init has written.
	Settings planner.Settings `json:"settings"`
}

// EtcdMember is a member of the running etcd, with its settings as those of troupe.
type EtcdMember struct {
	Member
	Installation EtcdHost
	Settings     Settings
	// Contents are those of Installation.Files.
	Contents map[string][]byte
}

// EtcdCluster is everything from which CreateFromEtcd makes a directory.
type EtcdCluster struct {
	Release string
	Members []EtcdMember
	Admin   Admin
}

// CreateFromEtcd fills a new or empty directory for a cluster that runs etcd.
func CreateFromEtcd(path string, etcd EtcdCluster, now time.Time) (*Dir, error) {
	c := Cluster{FromEtcd: &FromEtcd{Release: etcd.Release, Hosts: map[string]EtcdHost{}}}
	for _, m := range etcd.Members {
		c.Members = append(c.Members, m.Member)
	}
	return Create(path, c, Setup{etcd: &etcd}, now, AuthorityDays)
}

// divideSettings puts the values that all members have into settings.yaml, and the others into settings-NAME.yaml.
// The first member's TLS sections become those that Render writes, so that a later member gets them too.
func (d *Dir) divideSettings(members []EtcdMember) error {
	d.settings, d.own = Settings{}, map[string]Settings{}
	d.FromEtcd.Sections = map[string]Settings{}
	for key, value := range members[0].Settings {
		differs := func(m EtcdMember) bool { return !bytes.Equal(m.Settings[key], value) }
		if key == ClientSection || key == PeerSection {
			var section Settings
			if err := json.Unmarshal(value, &section); err != nil {
				return err
			}
			d.FromEtcd.Sections[key] = section
		} else if CheckKey(key, true) == nil && !bindsOneHost(key, members[0].Settings) &&
			!slices.ContainsFunc(members, differs) {
			d.settings[key] = value
		}
	}
	for _, m := range members {
		generated := ParseConfig(d.Render(m.Member, planner.BootstrapSettings{})).Settings
		own := maps.Clone(m.Settings)
		maps.DeleteFunc(own, func(key string, value json.RawMessage) bool { return generated[key] == string(value) })
		for key := range generated {
			if m.Settings[key] == nil && key != "data-dir" && CheckKey(key, false) == nil {
				own[key] = json.RawMessage("null") // etcd has its default here
			}
		}
		if len(own) == 0 {
			continue
		}
		d.own[m.Name] = own
		text := fmt.Appendf(nil, "# The settings of etcd that only %s has.\n%s", m.Name, own.encode())
		if err := cmp.Or(own.check(false), writeFile(d.OwnSettingsFile(m.Name), text, secretMode)); err != nil {
			return err
		}
	}
	return writeFile(d.SettingsFile(), append([]byte(settingsHeader), d.settings.encode()...), secretMode)
}

// bindsOneHost reports whether a setting listens on an address that other hosts lack. In a cluster of one, nothing else
// shows that a later member must not get it.
func bindsOneHost(key string, s Settings) bool {
	urls := strings.Split(s.text(key), ",")
	return strings.HasPrefix(key, "listen-") && slices.ContainsFunc(urls, func(text string) bool {
		u, err := urltext.Parse(strings.TrimSpace(text))
		if err != nil {
			return false
		}
		ip := net.ParseIP(u.Hostname())
		return ip != nil && !ip.IsLoopback() && !ip.IsUnspecified()
	})
}

// fillFromEtcd writes the folders. The record says that the cluster has run, so apply never bootstraps it.
func (d *Dir) fillFromEtcd(etcd *EtcdCluster) error {
	d.record.Bootstrapped = true
	initial := planner.BootstrapSettings{Members: d.InitialCluster()}
	for _, m := range etcd.Members {
		if err := d.writeMember(m.Member, initial, d.Days); err != nil {
			return err
		}
		for name, data := range m.Contents {
			if err := writeFile(filepath.Join(d.MemberFolder(m.Name), name), data, secretMode); err != nil {
				return err
			}
		}
		m.Installation.Settings = ParseConfig(d.Render(m.Member, initial)).Settings
		m.Installation.ClientURL = m.ClientURL()
		d.FromEtcd.Hosts[m.Host] = m.Installation
	}
	if err := d.CheckFolders(); err != nil {
		return err
	}
	if err := d.writeAdmin(etcd.Admin); err != nil {
		return err
	}
	return d.saveMembers()
}

// etcdSections returns the lines of the TLS sections that a member's own settings do not replace.
func (d *Dir) etcdSections(m Member) (lines []string) {
	for _, name := range []string{ClientSection, PeerSection} {
		if section := d.FromEtcd.Sections[name]; section != nil && d.own[m.Name][name] == nil {
			lines = append(lines, name+":")
			for line := range strings.Lines(string(section.encode())) {
				lines = append(lines, "  "+strings.TrimSuffix(line, "\n"))
			}
		}
	}
	return lines
}

// EtcdHost returns etcd's installation at an address, also if the member there has been revoked since.
func (c Cluster) EtcdHost(address string) (h EtcdHost, found bool) {
	if c.FromEtcd != nil {
		h, found = c.FromEtcd.Hosts[address]
	}
	return h, found
}

// describeEtcd adds what the planner must know about the etcd from which the cluster comes.
func (d *Dir) describeEtcd(w *planner.World) {
	if d.FromEtcd == nil {
		return
	}
	w.Directory.Etcd = planner.Origin{Release: d.FromEtcd.Release, Members: len(d.FromEtcd.Hosts)}
	for i, m := range d.Members {
		want := &w.Hosts[i].Want
		want.Needs = etcdFilesIn(want.Settings)
		if want.EtcdID = m.EtcdID; m.EtcdID != 0 {
			want.EtcdSettings = d.FromEtcd.Hosts[m.Host].Settings
		}
	}
}

// EtcdSnapshot returns the path of the snapshot that apply saves before it stops the first etcd.
func (d *Dir) EtcdSnapshot() string { return d.file("before-troupe.db") }
