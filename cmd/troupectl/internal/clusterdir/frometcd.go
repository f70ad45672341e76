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

// A directory made by `init --from-etcd` has its own CAs and certificates like any other cluster directory, but
// `troupectl apply` uses them only to recognize which member a host belongs to. For TLS, the members use copies of
// etcd's certificates and keys. The private key of the CA that signed those stays with the operator, outside the
// directory.

// The sections of troupe.yaml that have the TLS settings.
const (
	ClientSection = "client-transport-security"
	PeerSection   = "peer-transport-security"
)

// FromEtcd holds what `init --from-etcd` has read from the running etcd cluster. It never changes afterwards.
type FromEtcd struct {
	// Release is etcd's major and minor version, such as 3.5.
	Release string `json:"release"`
	// Sections holds the default TLS sections of troupe.yaml, by section name. A member gets each of them unless its
	// settings-NAME.yaml has that section.
	Sections map[string]Settings `json:"sections,omitempty"`
	// Hosts maps each member's address to the etcd installation there.
	Hosts map[string]EtcdHost `json:"hosts"`
}

// EtcdHost is etcd's installation on one host.
type EtcdHost struct {
	Program string `json:"program"`
	DataDir string `json:"data_dir"`
	// Owner is the user and the group of the data, as chown takes them.
	Owner string `json:"owner"`
	// ClientURL is the URL at which init reached the member.
	ClientURL string `json:"client_url"`
	// ConfigFile is etcd's --config-file, if it has one.
	ConfigFile string `json:"config_file,omitempty"`
	// Digests maps the systemd unit, and each file with etcd's settings, to a digest of those settings. apply uses the
	// digests to detect changes since init.
	Digests map[string]string `json:"digests"`
	// Files maps the name of each copy in the member's folder to the path of the original certificate or key on the host.
	Files map[string]string `json:"files,omitempty"`
	// Settings are the values in the troupe.yaml that init wrote for this member.
	Settings planner.Settings `json:"settings"`
}

// EtcdMember is a member of the running etcd cluster, with its settings converted to the keys of troupe.yaml.
type EtcdMember struct {
	Member
	Installation EtcdHost
	Settings     Settings
	// Contents holds the content of each file in Installation.Files, under the same name.
	Contents map[string][]byte
}

// EtcdCluster describes a running etcd cluster. It is the input of CreateFromEtcd.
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

// divideSettings writes the settings on which all members agree to settings.yaml, and the remaining settings to each
// member's settings-NAME.yaml. A setting that belongs to one member or host, such as a listen address, never goes to
// settings.yaml. The first member's TLS sections become the default in each generated troupe.yaml, so that a member
// which joins later gets them too.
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
				own[key] = json.RawMessage("null") // etcd ran with this key's default, so omit the generated value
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

// bindsOneHost reports whether key is a listen-* setting with an IP address that other hosts do not have, which is any
// but a loopback or wildcard address. Such a setting must stay out of the shared settings.yaml, or a member that joins
// later would get it. With several members the values differ anyway, but in a one-member cluster only this check
// detects the case.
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

// fillFromEtcd writes the folders of the members and of root. It records the cluster as already bootstrapped, so that
// apply never bootstraps a new cluster from this directory.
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

// etcdSections returns the YAML lines of the default TLS sections, except for a section that the member's
// settings-NAME.yaml replaces.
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

// describeEtcd adds the facts about the original etcd cluster to the planner's input, if the directory was made by
// `init --from-etcd`.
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
