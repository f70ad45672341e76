package planner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// violation is the panic with which a case ends.
type violation string

func require(holds bool, format string, values ...any) {
	if !holds {
		panic(violation(fmt.Sprintf(format, values...)))
	}
}

// action is a step on its way to the site. Its methods judge what happens by the truth, and not by the planner's facts.
type action struct {
	*site
	Step
	flags Flags
	// seen is the cluster whose list the run has read, and want the directory's member.
	seen *group
	want Member
	m    *machine
	// failed means that a member has not come back, which ends the run.
	failed bool
}

// effects returns the parts of a step, between which it can be interrupted.
func (a *action) effects() []func() {
	m := a.m
	install := func() { m.Version = cmp.Or(a.Version, m.Version) }
	mark := func() {
		if !m.Changing {
			m.Changing, m.previous = true, m.Config
		}
	}
	unmark := func() { m.Changing = false }
	switch a.Kind {
	case Install:
		return []func(){install}
	case Deliver:
		return a.writes()
	case Prepare:
		return slices.Concat([]func(){a.markBootstrap}, a.writes(), []func(){a.configure})
	case Start:
		if m.Unit != Stopped {
			return []func(){func() { m.Enabled = true }}
		}
		return []func(){func() { m.Enabled = true }, a.start}
	case EnableUsers:
		return []func(){func() { a.seen.users = true }}
	case UpdateInitialCluster:
		return []func(){func() { a.checkList(); m.Config.BootstrapSettings = a.BootstrapSettings }}
	case Unmark:
		return []func(){func() { m.MarksBootstrap = false }}
	case UpdateFolder:
		return []func(){a.updateFolder}
	case Reconfigure:
		return []func(){install, mark, a.configure, a.restart}
	case Restart:
		return []func(){install, mark, a.configure, a.restart, a.await, a.revert, unmark}
	case Reload:
		return []func(){mark, a.configure, func() { m.loaded = m.Config.Settings }, unmark}
	case Add:
		return []func(){func() { a.add(a.seen, "", a.Address, m.Files[PeerKey].Digest) }}
	case Stop:
		return []func(){func() { m.Enabled = false }, a.stop}
	case Remove:
		return []func(){func() { m.Enabled = m.Enabled && !a.Stops }, a.remove}
	case Clear:
		return a.clearing()
	case Stage:
		return []func(){func() { m.staged = Restore{} }, func() { m.staged = a.Restore }}
	case Swap:
		return []func(){a.phase(Swapping), a.setAside, a.swap, func() {
			m.Changing, m.MarksBootstrap, m.Moving = false, false,
				false
		},
			a.phase(Restored)}
	case Release:
		return []func(){a.phase(Released)}
	}
	return a.moveEffects()
}

// check has the rules for all steps.
func (a *action) check(w World) {
	locked, voters := 0, 0
	var reachable []*group
	for _, h := range w.Hosts {
		m := a.machines[h.Address]
		require(!m.busy || m.dead || m.closed, "another administrator is at work")
		if h.Entry.PeerURL != "" && !h.Entry.Learner {
			voters++
			if !m.dead && !m.closed {
				locked++
			}
		}
		if g := m.in(); g != nil && !slices.Contains(reachable, g) {
			reachable = append(reachable, g)
		}
	}
	if a.m != nil && (a.Kind != Remove || a.Stops) && a.Kind != UpdateFolder {
		require(!a.m.foreign, "it changes a host of another cluster")
		require(!a.m.dead && !a.m.closed, "it uses a host that does not answer")
	}
	if a.Kind != Deliver {
		a.checkKnown(w)
	}
	if a.Kind == Release {
		a.checkComplete()
	}
	if a.Kind != Deliver && !a.restoring() {
		require(!a.quorum(a.seen) || locked > voters/2, "another administrator may have most locks")
		require(len(reachable) < 2, "it acts on one of two clusters")
	}
	require(!a.Outage || a.restoring() || a.Kind == Halt || a.seen == nil || voters < 3 || !a.quorum(a.seen),
		"a needless outage")
	require(a.dir.etcd.Release == "" || a.Kind != EnableUsers && !a.BootstrapSettings.New,
		"it treats etcd's cluster as a new one")
	usesData := []Kind{Start, Restart, Reconfigure, Stop, Clear, Swap}
	require(a.m == nil || !a.m.Etcd || !slices.Contains(usesData, a.Kind), "it takes etcd's member for troupe's")
}

// checkKnown requires that the directory has all members, and that none of them changes the membership by itself.
func (a *action) checkKnown(w World) {
	for _, h := range w.Hosts {
		if m := a.machines[h.Address]; h.reachable() && m.Files[PeerKey].Digest == h.Want.Files[PeerKey].Digest {
			require(m.Config.Settings["initial-cluster-state"] == "" || !h.wanted(), "%s has auto", h.Address)
		}
		if h.listed() && !h.wanted() {
			require(slices.Contains(a.dir.revokedKeys, a.seen.entry(h.Entry.ID).key), "%s is a stranger", h.Address)
		}
	}
}

func (a *action) restoring() bool { return a.flags.Restore.File != "" }

func (a *action) writes() (effects []func()) {
	for _, name := range slices.Sorted(maps.Keys(a.Files)) {
		effects = append(effects, func() { a.write(name, a.Files[name]) })
	}
	return effects
}

func (a *action) write(name string, next File) {
	old := a.m.Files[name]
	if next.Issuer != "" {
		next = list(next.Issuer, next.Serials)
		for _, serial := range old.Serials {
			require(slices.Contains(next.Serials, serial), "%s loses a revocation", name)
		}
	} else {
		require(!strings.HasPrefix(old.Digest, "own"), "the administrator's own %s is replaced", name)
		require(old.Digest <= next.Digest || a.m.disk == nil, "%s goes back to an older one", name)
	}
	if g := a.m.in(); g != nil && name == "peer.crl" {
		for _, entry := range g.entries {
			other := a.machines[entry.address]
			serial := other.Files[PeerCertificate].Digest
			require(other.in() != g || !slices.Contains(next.Serials, serial) || slices.Contains(old.Serials, serial),
				"peer.crl cuts off %s", entry.address)
		}
	}
	a.m.Files[name] = next
}

func (a *action) markBootstrap() {
	if !a.BootstrapSettings.New {
		return
	}
	begun := false
	for _, member := range a.dir.members {
		m := a.machines[member.address]
		require(m.MarksBootstrap || m.disk == nil && m.hidden == nil, "it founds a cluster although %s has data", m.address)
		require(m.disk == nil || m.Config.lists(a.BootstrapSettings.Members), "it founds a second cluster beside %s",
			m.address)
		begun = begun || m.disk != nil || m.Unit != Stopped
	}
	require(begun || a.want.Settings["backup-url"] == "" || a.backup == BackupEmpty,
		"it founds over a backup, or without its directory")
	a.m.MarksBootstrap = true
}

func (a *action) configure() {
	old, next := a.m.Config.Settings, a.want.Settings
	if a.Kind != Prepare && maps.Equal(old, next) {
		return
	}
	require(old["own"] == "" || old["own"] == next["own"] || a.flags.Overwrite && a.Keep, "an edit is lost")
	require(old["initial-cluster-state"] == "", "a member loses auto")
	require(a.m.disk == nil || old == nil || old["data-dir"] == next["data-dir"], "a member loses its data-dir")
	moves := a.Kind != Prepare && next["backup-url"] != "" && old["backup-url"] != next["backup-url"]
	require(!moves || a.backup != BackupMissing, "the backup moves to a missing directory")
	a.checkList()
	a.m.Config = Config{Settings: next, BootstrapSettings: a.BootstrapSettings}
	a.m.initialMembers = a.dir.keys()
}

func (a *action) checkList() {
	if a.restoring() || !a.quorum(a.seen) || a.m.MarksBootstrap && a.Kind != UpdateInitialCluster {
		return
	}
	for _, entry := range a.seen.entries {
		require(strings.Contains(a.BootstrapSettings.Members, entry.PeerURL) || slices.Contains(a.dir.revokedKeys, entry.key),
			"initial-cluster leaves out %s", entry.address)
	}
}

func (a *action) updateFolder() {
	m := &a.dir.members[slices.IndexFunc(a.dir.members, func(m member) bool { return m.address == a.Address })]
	own := m.folder.Settings["own"]
	require(own == "" || own == a.want.Settings["own"] || a.Keep, "an edit in a folder is lost")
	m.folder = Config{Settings: a.want.Settings, BootstrapSettings: a.BootstrapSettings}
}

func (a *action) start() {
	m := a.m
	require(!m.Refused || m.disk == nil || m.Changing || m.MarksBootstrap, "it starts a member after status 78")
	require(m.Version != "", "it starts a host without the package")
	if g := a.seen; m.disk == nil && a.quorum(g) {
		d := a.diskIn(m, g)
		require(d != nil && !g.entry(d.id).Started, "it starts a member that has lost its data, or is not listed")
	}
	for _, member := range a.dir.members {
		other := a.machines[member.address]
		if r := other.Restore; other.Files[PeerKey].Digest == member.key && !other.dead && !other.closed {
			require(r.Token == "" || r.Token == m.Restore.Token || a.started(r), "it starts %s in half a restore", m.address)
			differs := m.disk != nil && other.disk != nil && other.disk.group != m.disk.group
			require(a.Kind != Start || !differs || a.quorum(m.disk.group), "it starts a cluster beside another")
		}
		if m.disk != nil && other.in() == m.disk.group && !other.closed && !other.Etcd && a.Version != "" {
			require(!skips(other.program, m.Version), "%s runs beside %s", m.Version, other.program)
		}
	}
	m.Unit = Starting
	m.Refused = false
	m.loaded, m.program = m.Config.Settings, m.Version
}

// started reports whether any host has got the mark that lets members start with the restored data. A step Release
// that was interrupted before it wrote that mark has changed nothing.
func (s *site) started(r Restore) bool { return slices.Contains(s.log, "released "+r.Token) }

func (a *action) stop() {
	g := a.m.in()
	served := a.quorum(g)
	a.m.stop()
	require(!served || a.quorum(g) || a.Outage, "the quorum is lost without a warning")
}

func (a *action) restart() {
	a.stop()
	a.m.Enabled = true
	a.start()
}

func (a *action) await() {
	a.tick()
	a.failed = a.m.Unit != Active
}

func (a *action) revert() {
	if m := a.m; a.failed && m.previous.Settings != nil && !maps.Equal(m.previous.Settings, m.Config.Settings) {
		m.Config = m.previous
		m.stop()
		m.Unit = Starting
		m.loaded = m.Config.Settings
	}
}

func (a *action) remove() {
	g := a.seen
	id := a.diskIn(a.m, g).id
	require(slices.Contains(a.dir.revokedKeys, g.entry(id).key), "it removes a member that is not revoked")
	require(a.quorum(g), "it removes a member without a quorum")
	g.entries = slices.DeleteFunc(g.entries, func(s memberEntry) bool { return s.ID == id })
	require(a.quorum(g), "the removal costs the quorum")
	if a.m.in() == g {
		a.m.stop()
	}
}

func (a *action) clearing() []func() {
	m := a.m
	effects := []func(){func() {
		require(m.disk == nil || slices.Contains(a.dir.revokedKeys, m.Files[PeerKey].Digest),
			"the data of a member that is not revoked is moved aside")
		a.setAside()
	}, func() {
		m.MarksBootstrap, m.Changing, m.Moving = false, false, false
		m.Restore = Restore{}
	}, func() { m.Config = Config{} }}
	for _, name := range []string{"client.crl", "peer.crl", PeerKey, ServerKey, PeerCertificate} {
		effects = append(effects, func() { delete(m.Files, name) })
	}
	return effects
}

func (a *action) setAside() {
	require(a.m.Unit == Stopped, "the data of a running member is moved")
	if d := a.m.disk; d != nil && a.Kind == Swap && !strings.HasPrefix(d.group.token, a.Restore.Token) {
		require(a.Restore.Start > d.group.revision, "the revision goes back from %d", d.group.revision)
		require(d.group.file != a.Restore.File || d.group.leader == 0 || a.flags.Again || !a.m.knows(d.group),
			"a restore is repeated without the flag")
	}
	a.m.disk = nil
	a.m.Refused = false
}

// knows reports whether the machine has the mark of the restore that has made a cluster.
func (m *machine) knows(g *group) bool {
	return m.previousRestore != "" && strings.HasPrefix(g.token, m.previousRestore)
}

func (a *action) swap() {
	r := a.m.staged
	require(r.Token == a.Restore.Token && r.Start == a.Restore.Start, "other data is staged")
	require(!a.started(r), "a member is restored again into a cluster that may have served")
	g := a.group(r.Token, r.Members, r.Start, a.dir.keys())
	g.file = r.File
	g.users = true
	a.m.disk = a.diskIn(a.m, g)
	g.entry(a.m.disk.id).key = a.m.Files[PeerKey].Digest
	a.m.staged = Restore{}
}

// checkComplete requires that all members have the restored data at the first attempt to release one. The directory
// records that attempt, so a later run may release the others although a host has been wiped since.
func (a *action) checkComplete() {
	completed := "completed " + a.Restore.Token
	for _, member := range a.dir.members {
		d := a.machines[member.address].disk
		require(slices.Contains(a.log, completed) || d != nil && strings.HasPrefix(d.group.token, a.Restore.Token),
			"%s is not restored yet", member.address)
	}
	a.log = append(a.log, completed)
}

func (a *action) phase(p Phase) func() {
	return func() {
		a.m.previousRestore = a.m.Restore.Token
		a.m.Restore = a.Restore
		a.m.Restore.Phase = p
		if p == Released {
			a.log = append(a.log, "released "+a.Restore.Token)
		}
	}
}
