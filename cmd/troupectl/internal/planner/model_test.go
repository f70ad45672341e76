package planner

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// site is the truth, of which the planner sees a part: machines, the clusters on them, and copies of the directory.
type site struct {
	// addresses are those of the machines, in a fixed order.
	addresses []string

	rand     *rand.Rand
	off      guard
	machines map[string]*machine
	groups   []*group
	dir      *directory
	copies   []*directory
	backup   BackupDir
	counter  int
	log      []string
	// saved means that a snapshot of etcd exists.
	saved bool
}

type machine struct {
	Machine
	address string
	// loaded and program are what the process has started with. It is up once it has joined its cluster.
	loaded   Settings
	program  string
	up       bool
	previous Config
	staged   Restore
	// previousRestore is the token in the mark before the present one.
	previousRestore string
	// initialMembers has the keys of the members that its settings list, as the directory had them when it wrote those.
	initialMembers map[string]string
	// disk is nil without data. An unmounted one is hidden.
	disk, hidden *disk
	// dead is a lost host, and closed one whose ssh does not answer.
	dead, closed, busy, foreign bool
	// etcdSettings are those in etcd's own files. etcdChanged means that somebody has edited those, or removed etcd.
	etcdSettings Settings
	etcdChanged  bool
}

type disk struct {
	group *group
	id    uint64
}

// group is a raft cluster.
type group struct {
	token    string
	entries  []memberEntry
	leader   uint64
	users    bool
	revision int64
	// file is the snapshot of a restored one.
	file string
	// version is the cluster version of one that began as etcd.
	version    string
	downgraded bool
}

type memberEntry struct {
	MemberEntry
	address string
	// key is that of the certificate with which it was added.
	key string
}

type directory struct {
	members       []member
	issued        map[string]bool
	revoked       []Revoked
	revokedKeys   []string
	clientSerials []string
	settings      Settings
	record        Record
	etcd          Origin
}

type member struct {
	name, address, key string
	serials            []string
	folder             Config
	etcdID             uint64
	etcdSettings       Settings
}

const token = "token"

func peerURL(address string) string { return "https://" + address + ":2380" }

func (s *site) next(prefix string) string {
	s.counter++
	return fmt.Sprintf("%s%04d", prefix, s.counter)
}

func (d *directory) clone() *directory {
	return &directory{members: slices.Clone(d.members), issued: maps.Clone(d.issued), revoked: slices.Clone(d.revoked),
		revokedKeys: slices.Clone(d.revokedKeys), clientSerials: slices.Clone(d.clientSerials),
		settings: maps.Clone(d.settings), record: d.record, etcd: d.etcd}
}

func (d *directory) list() string {
	var entries []string
	for _, m := range d.members {
		entries = append(entries, m.name+"="+peerURL(m.address))
	}
	return strings.Join(entries, ",")
}

// keys returns the members' keys by their addresses.
func (d *directory) keys() map[string]string {
	keys := map[string]string{}
	for _, m := range d.members {
		keys[m.address] = m.key
	}
	return keys
}

func (d *directory) has(address string) bool {
	return slices.ContainsFunc(d.members, func(m member) bool { return m.address == address })
}

func (d *directory) settingsOf(name string) Settings {
	settings := Settings{"name": strconv.Quote(name), "initial-cluster-token": strconv.Quote(token), "data-dir": "1"}
	maps.Copy(settings, d.settings)
	return settings
}

func list(issuer string, serials []string) File {
	serials = slices.Sorted(slices.Values(serials))
	return File{Digest: issuer + strings.Join(serials, ""), Issuer: issuer, Serials: serials}
}

func (d *directory) describe() World {
	var serials []string
	for _, r := range d.revoked {
		serials = append(serials, r.Serial)
	}
	clients := list("clients", d.clientSerials)
	w := World{Directory: Directory{Token: token, Issued: d.issued, Revoked: d.revoked, Record: d.record, Etcd: d.etcd,
		Lists: map[string]File{"client.crl": clients, "peer.crl": list("peers", serials)}}}
	joiners := 0
	for _, m := range d.members {
		serial := m.serials[len(m.serials)-1]
		w.Hosts = append(w.Hosts, Host{Address: m.address, Want: Member{
			Name: m.name, PeerURL: peerURL(m.address), Settings: d.settingsOf(m.name), Folder: m.folder,
			EtcdID: m.etcdID, EtcdSettings: m.etcdSettings,
			Files: map[string]File{
				PeerCertificate: {Digest: serial, Serials: []string{serial}}, PeerKey: {Digest: m.key}, ServerKey: {Digest: m.key},
				"peer.crl": list("peers", serials), "client.crl": clients,
			},
		}})
		if !m.folder.New && m.folder.Learner {
			joiners++
		}
	}
	initialMembers := w.count(func(h Host) bool { return h.Want.Folder.New })
	w.Directory.Unfounded = initialMembers > 0 && initialMembers+joiners == len(d.members)
	return w
}

// in returns the cluster in which the machine's member takes part, or nil.
func (m *machine) in() *group {
	if m.dead || !m.up {
		return nil
	}
	return m.disk.group
}

func (g *group) entry(id uint64) *memberEntry {
	if i := slices.IndexFunc(g.entries, func(s memberEntry) bool { return s.ID == id }); i >= 0 {
		return &g.entries[i]
	}
	return nil
}

func (s *site) voters(g *group) (up, all int) {
	for _, entry := range g.entries {
		if m := s.machines[entry.address]; !entry.Learner {
			all++
			if m.in() == g && m.disk.id == entry.ID {
				up++
			}
		}
	}
	return up, all
}

func (s *site) quorum(g *group) bool {
	if g == nil {
		return false
	}
	up, all := s.voters(g)
	return up > all/2
}

func (m *machine) stop() {
	m.Unit = Stopped
	m.up = false
}

// tick lets time pass: processes come up or fail, learners are promoted, and clients write.
func (s *site) tick() {
	for _, address := range s.addresses {
		if m := s.machines[address]; m.Unit != Stopped && !m.dead && !m.foreign {
			s.boot(m)
		}
	}
	for _, g := range s.groups {
		if !s.quorum(g) {
			continue
		}
		g.revision += 1000
		s.raiseVersion(g)
		var up []uint64
		for i := range g.entries {
			entry := &g.entries[i]
			if m := s.machines[entry.address]; m.in() == g && m.disk.id == entry.ID {
				entry.Started = true
				entry.Name, _ = strconv.Unquote(m.loaded["name"])
				entry.Learner = entry.Learner && !m.Config.Learner
				m.Unit = Active
				up = append(up, entry.ID)
			}
		}
		if !slices.Contains(up, g.leader) {
			g.leader = pick(s, up)
		}
	}
}

func (s *site) boot(m *machine) {
	broken := m.loaded["fault"] != "" || m.loaded == nil
	if m.disk == nil && !broken && m.Config.New {
		m.disk = s.diskIn(m, s.group(token, m.Config.Members, 1, m.initialMembers))
		if d := m.disk; d != nil && !d.group.entry(d.id).Started { // a successor may take a seat that nobody has used
			d.group.entry(d.id).key = m.Files[PeerKey].Digest
		}
	} else if m.disk == nil && !broken {
		for _, g := range s.groups {
			d := s.diskIn(m, g)
			if s.quorum(g) && d != nil && !g.entry(d.id).Started && len(g.entries) == strings.Count(m.Config.Members, "=") {
				m.disk = d
			}
		}
	}
	m.up = true
	if broken || m.disk == nil || m.disk.group.entry(m.disk.id) == nil {
		m.stop()
	}
}

// group returns the cluster with the IDs that follow from a token and a list. keys are those of the listed members,
// whose hosts may not have their files yet.
func (s *site) group(token, members string, revision int64, keys map[string]string) *group {
	entries := slices.Sorted(strings.SplitSeq(members, ","))
	token += fmt.Sprint(entries)
	for _, g := range s.groups {
		if g.token == token {
			return g
		}
	}
	g := &group{token: token, revision: revision}
	for _, entry := range entries {
		name, url, _ := strings.Cut(entry, "=")
		address := strings.TrimSuffix(strings.TrimPrefix(url, "https://"), ":2380")
		s.add(g, name, address, cmp.Or(s.machines[address].Files[PeerKey].Digest, keys[address]))
	}
	s.groups = append(s.groups, g)
	return g
}

// add makes a learner of a member without a name.
func (s *site) add(g *group, name, address, key string) {
	s.counter++
	added := MemberEntry{ID: uint64(s.counter), Name: name, PeerURL: peerURL(address), Learner: name == ""}
	g.entries = append(g.entries, memberEntry{added, address, key})
}

func (s *site) diskIn(m *machine, g *group) *disk {
	if i := slices.IndexFunc(g.entries, func(s memberEntry) bool { return s.address == m.address }); i >= 0 {
		return &disk{g, g.entries[i].ID}
	}
	return nil
}

// observe reads the facts as apply does, and also returns the cluster that has given its list.
func (s *site) observe(flags Flags) (World, *group) {
	w := s.dir.describe()
	w.Flags = flags
	w.off = s.off
	for i := range w.Hosts {
		s.read(&w.Hosts[i], flags)
	}
	var heard []*group
	ask := func(address string) {
		if g := s.machines[address].in(); g != nil && !slices.Contains(heard, g) {
			heard = append(heard, g)
		}
	}
	for _, h := range w.Hosts {
		ask(h.Address)
	}
	if len(heard) == 0 {
		for _, r := range w.Undelivered() {
			ask(r.Addresses[0])
		}
	}
	if len(heard) == 0 {
		return w, nil
	}
	g := heard[max(0, slices.IndexFunc(heard, s.quorum))]
	for _, entry := range g.entries {
		if !s.dir.has(entry.address) {
			w.Hosts = append(w.Hosts, Host{Address: entry.address})
			s.read(&w.Hosts[len(w.Hosts)-1], flags)
		}
		h := &w.Hosts[slices.IndexFunc(w.Hosts, func(h Host) bool { return h.Address == entry.address })]
		h.Entry = entry.MemberEntry
		h.Entry.Leader = entry.ID == g.leader
		ask(entry.address)
	}
	w.Cluster = Cluster{Quorum: s.quorum(g), Users: g.users, Version: g.version, Downgraded: g.downgraded}
	if len(heard) > 1 {
		w.Cluster.Split = "several"
	}
	return w, g
}

func (s *site) read(h *Host, flags Flags) {
	m := s.machines[h.Address]
	if g := m.in(); g != nil {
		entry := g.entry(m.disk.id)
		h.Ready = s.quorum(g) && m.Unit == Active && entry != nil && !entry.Learner
		h.Revision = g.revision
		h.Responds = true
	}
	switch {
	case m.dead, m.closed:
		return
	case m.busy:
		h.Access = Busy
		return
	}
	h.Access = Locked
	h.Machine = m.Machine
	h.Files = maps.Clone(m.Files)
	h.Data = m.disk != nil || m.foreign
	h.Staged = m.staged.Token
	if m.disk != nil {
		h.Timeline = Timeline{Cluster: uint64(1 + slices.Index(s.groups, m.disk.group)), Member: m.disk.id}
	}
	if m.etcdChanged && (m.Etcd || flags.ToEtcd) {
		h.Checks.Etcd = "changed"
	}
	if m.Unit != Stopped && m.program != m.Version && !m.Etcd {
		h.Replaced = m.program
	}
	if h.Want.Settings["backup-url"] != "" {
		h.Backup = s.backup
	}
	if flags.Restore.File != "" && m.disk != nil && m.Unit == Stopped {
		h.Revision = m.disk.group.revision
	}
}

func pick[T any](s *site, items []T) T { return items[s.rand.IntN(len(items))] }
