package clusterdir

import (
	"fmt"
	"path/filepath"
	"strings"

	"troupe/cmd/troupectl/internal/planner"
)

// The paths of the Debian package.
const (
	ConfigDir = "/etc/troupe"
	DataDir   = "/var/lib/troupe/data"
)

// The names of the files in a member's or client's folder, other than those from Kind.CertFile and Kind.KeyFile.
const (
	ConfigFile    = "troupe.yaml"
	CAFile        = "ca.crt"
	PeerCAFile    = "peer-ca.crt"
	ClientCRLFile = "client.crl"
	PeerCRLFile   = "peer.crl"
	// etcd reads revocation lists only in DER, so a member that goes back to etcd needs these DER copies.
	ClientDERFile = "client-der.crl"
	PeerDERFile   = "peer-der.crl"
)

// Endpoints returns the client URLs of all members, separated by commas.
func (c Cluster) Endpoints() string { return c.join(Member.ClientURL) }

// InitialCluster returns the value of initial-cluster that lists all members.
func (c Cluster) InitialCluster() string {
	return c.join(func(m Member) string { return m.Name + "=" + m.PeerURL() })
}

func (c Cluster) join(describe func(Member) string) string {
	var parts []string
	for _, m := range c.Members {
		parts = append(parts, describe(m))
	}
	return strings.Join(parts, ",")
}

// Render returns a member's troupe.yaml.
func (d *Dir) Render(m Member, a planner.BootstrapSettings) []byte {
	folder := ConfigDir
	data := DataDir
	if d.Local {
		folder = filepath.Join(d.absolute, membersFolder, m.Name)
		data = filepath.Join(d.absolute, dataFolder, m.Name)
	}
	var text []byte
	line := func(s string) { text = fmt.Appendln(text, s) }
	own := d.own[m.Name]
	set := func(key, value string) {
		if own[key] == nil {
			text = fmt.Appendf(text, "%s: %q\n", key, value) // YAML accepts the escapes that %q writes
		}
	}
	security := func(side string, kind Kind, ca, crl string) {
		if own[side+"-transport-security"] != nil {
			return
		}
		line(side + "-transport-security:")
		set("  cert-file", filepath.Join(folder, kind.CertFile()))
		set("  key-file", filepath.Join(folder, kind.KeyFile()))
		set("  trusted-ca-file", filepath.Join(folder, ca))
		set("  "+side+"-crl-file", filepath.Join(folder, crl))
		line("  client-cert-auth: true")
	}
	client, peer := m.listenURLs()
	line("# The keys are the flags of `troupe --help`. Restart after a change, one member at a time.")
	set("name", m.Name)
	set("data-dir", data)
	set("listen-client-urls", client)
	set("advertise-client-urls", m.ClientURL())
	set("listen-peer-urls", peer)
	set("initial-advertise-peer-urls", m.PeerURL())
	line("\n# These count only at a start without data. A restore reads the list too, so keep all members in it.")
	set("initial-cluster", a.Members)
	set("initial-cluster-token", d.Token)
	line(stateLine(a))
	if a.Learner {
		line("# Become a voter after catching up.\nlearner-role: auto")
	}
	line("\n# The member reloads these files when they change.")
	if d.FromEtcd != nil {
		line(strings.Join(d.etcdSections(m), "\n"))
	} else {
		line(`# etcd ignores the crl-file keys, and admits revoked certificates: see "Go back" in docs/migrating.md.`)
		security("client", Server, CAFile, ClientCRLFile)
		security("peer", Peer, PeerCAFile, PeerCRLFile)
	}
	line("\n# These should be the same on all members. quota-prefix-bytes needs only `systemctl reload troupe`.")
	return append(text, d.sharedConfig(m)...)
}

func stateLine(a planner.BootstrapSettings) string {
	if a.New {
		return keyState + ": new"
	}
	return keyState + ": existing"
}

// Config returns the path of the troupe.yaml in a member's folder.
func (d *Dir) Config(m Member) string { return filepath.Join(d.MemberFolder(m.Name), ConfigFile) }
