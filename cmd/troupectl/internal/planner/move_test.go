package planner

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// Each case begins with an etcd cluster of one to five members, and moves it to troupe and back. Runs are interrupted
// inside their steps, hosts lose power, and the administrator changes the direction between two runs. Once the cluster
// has moved, it also gets the tasks of the other property test.
//
// An even case must finish each task, unless the way back is closed. An odd case also has that test's mishaps.
func TestPlanner_MovesSafelyInBothDirections(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		if broken, log := tryMove(seed, 0); broken != "" {
			t.Fatalf("-plan.seed=%d: %s\n%s", seed, broken, strings.Join(log, "\n"))
		}
	}
}

// etcdProgram is the value of machine.program while etcd runs.
const etcdProgram = "etcd"

func tryMove(seed uint64, off guard) (violation, []string) {
	return play(seed, off, func(t *trial) {
		t.startEtcd(1+t.rand.IntN(5), pick(t.site, []string{"3.4", "3.5", "3.6", "3.7"}))
		for range 6 {
			t.flags = Flags{ToEtcd: t.chance(35)}
			switch moved := !t.someMachine(func(m *machine) bool { return m.Etcd || m.Moving }); {
			case t.flags.ToEtcd:
			case moved && t.chance(50), t.hostile && t.chance(15):
				t.editDirectory()
				t.usePackage()
			case t.chance(15):
				t.dir.settings["fault"] = "1"
				fallthrough
			default:
				t.usePackage()
			}
			t.finishMove()
		}
	})
}

func (s *site) someMachine(test func(*machine) bool) bool {
	return slices.ContainsFunc(s.addresses, func(address string) bool { return test(s.machines[address]) })
}

// startEtcd starts the cluster, and is then `init --from-etcd`.
func (t *trial) startEtcd(members int, release string) {
	t.say("etcd", release)
	d := t.dir
	for i := range members {
		t.addMember(t.next("m"), t.addresses[i])
	}
	g := t.group("etcd", d.list(), 1, d.keys())
	g.users, g.version = t.chance(50), release
	d.etcd = Origin{Release: release, Members: members}
	d.record.Bootstrapped = true
	for i := range d.members {
		member := &d.members[i]
		m := t.machines[member.address]
		m.disk = t.diskIn(m, g)
		m.Etcd, m.etcdSettings = true, d.settingsOf(member.name)
		member.folder.BootstrapSettings = BootstrapSettings{Members: d.list()}
		member.etcdID, member.etcdSettings = m.disk.id, m.etcdSettings
		m.powerOn()
	}
	t.tick()
	t.copies = append(t.copies, d.clone())
}

// powerOn starts the program that has the data, if systemd would.
func (m *machine) powerOn() {
	switch {
	case m.Etcd && !m.Halted:
		m.Unit, m.loaded, m.program = Starting, m.etcdSettings, etcdProgram
	case !m.Etcd && m.Enabled && m.disk != nil:
		m.Unit, m.loaded, m.program = Starting, m.Config.Settings, m.Version
	}
}

// finishMove runs apply until it is not interrupted.
func (t *trial) finishMove() {
	for attempt := 0; ; attempt++ {
		for t.hostile && t.chance(25) {
			t.mishap()
		}
		if m := t.machines[pick(t.site, t.dir.members).address]; t.hostile && t.chance(5) {
			t.say("mishap: etcd is changed or removed on", m.address)
			m.etcdChanged = true
		}
		result := t.apply(attempt < 4 && t.chance(80))
		t.say("->", result)
		switch {
		case result == interrupted:
			t.afterInterruption()
		case t.dir.settings["fault"] != "" && result != done:
			delete(t.dir.settings, "fault")
		case t.flags.ToEtcd && result != done && !t.wayBackIsOpen():
			t.flags = Flags{}
			t.usePackage()
		default:
			require(t.hostile || result == done, "the task does not finish")
			t.copies = append(t.copies, t.dir.clone())
			t.recover()
			return
		}
	}
}

func (t *trial) afterInterruption() {
	if !t.someMachine(func(m *machine) bool { return m.Etcd || m.Moving }) {
		return
	}
	for _, member := range t.dir.members {
		if m := t.machines[member.address]; t.chance(25) {
			t.say("power cut", m.address)
			m.stop()
			m.powerOn()
		}
	}
	if t.chance(30) && t.flags.Restore.File == "" {
		t.say("the other direction")
		if t.flags = (Flags{ToEtcd: !t.flags.ToEtcd}); !t.flags.ToEtcd {
			t.usePackage()
		}
	}
}

// wayBackIsOpen reports whether etcd's own files still describe the cluster, and etcd can read its data.
func (s *site) wayBackIsOpen() bool {
	d := s.dir
	return len(d.members) == d.etcd.Members && !slices.ContainsFunc(d.members, func(member member) bool {
		m := s.machines[member.address]
		return m.disk != nil && m.disk.id != member.etcdID || member.etcdID == 0 || m.etcdChanged && !m.Etcd ||
			!maps.Equal(d.settingsOf(member.name), member.etcdSettings) || d.etcd.Release == "3.4" && !m.Etcd
	})
}

// raiseVersion does what a leader does once it sees that no member of etcd 3.6 is left.
func (s *site) raiseVersion(g *group) {
	up, all := s.voters(g)
	if g.version == "3.6" && !g.downgraded && up == all && !s.someMachine(func(m *machine) bool { return m.Etcd }) {
		g.version = "3.7"
	}
}

// moveEffects returns the parts of the steps that only a move has.
func (a *action) moveEffects() []func() {
	m := a.m
	mark := func() { m.Moving = true }
	unmark := func() { m.Moving = m.Moving && a.failed && m.Unit != Active }
	switch a.Kind {
	case SaveSnapshot:
		return []func(){func() { a.saved = true }}
	case Downgrade:
		return []func(){func() { a.downgrade(a.seen) }}
	case Halt:
		return []func(){mark, a.stopEtcd, func() { m.Halted = true }}
	case Move:
		return slices.Concat([]func(){mark}, a.toTroupe(), []func(){a.awaitMoved, a.reverse, unmark})
	case MoveBack:
		mark = func() { m.Moving = m.Moving || !m.Etcd }
		return slices.Concat([]func(){a.checkWayBack, mark}, a.toEtcd(), []func(){a.awaitMoved, unmark})
	}
	return nil
}

func (a *action) stopEtcd() {
	if a.m.Etcd && a.m.Unit != Stopped {
		require(a.saved, "etcd is stopped without a snapshot")
		require(!a.m.etcdChanged || a.Kind == Halt, "etcd's settings are not those that init has read")
		require(a.m.Version != "" && a.m.Config.Settings != nil, "etcd is stopped on a host that is not prepared")
		a.stop()
	}
}

func (a *action) toTroupe() []func() {
	m := a.m
	return []func(){a.stopEtcd, func() {
		require(m.disk != nil, "a member without data is moved")
		beside := a.someMachine(func(o *machine) bool { return o.Etcd && !o.Halted && !o.dead && a.dir.has(o.address) })
		require(a.dir.etcd.Release != "3.4" || !beside || !m.Etcd, "troupe may run beside etcd 3.4")
		m.Etcd = false
	}, func() { m.Halted = false }, func() { m.Enabled = true }, func() {
		if m.Unit != Active {
			m.stop()
			m.powerOn()
		}
	}}
}

func (a *action) toEtcd() []func() {
	m := a.m
	return []func(){func() { m.Enabled = false }, func() {
		if !m.Etcd {
			a.stop()
		}
	}, func() {
		require(m.disk != nil, "a member without data is moved")
		require(m.Etcd || a.dir.etcd.Release != "3.4", "etcd 3.4 gets troupe's files")
		require(m.disk.group.version == a.dir.etcd.Release, "etcd gets the data of version %s", m.disk.group.version)
		m.Etcd = true
	}, func() { m.Halted = false }, func() {
		if m.Unit == Stopped {
			m.powerOn()
		}
	}}
}

func (a *action) checkWayBack() {
	require(a.m.Etcd || a.wayBackIsOpen(), "etcd comes back with outdated files")
}

// awaitMoved does not judge a member that lacks a quorum, because the other steps of its group come later here.
func (a *action) awaitMoved() {
	a.tick()
	a.failed = a.m.Unit == Stopped
}

func (a *action) reverse() {
	if a.failed && a.dir.etcd.Release != "3.4" {
		if g := a.m.disk.group; g.version != a.dir.etcd.Release {
			a.downgrade(g)
		}
		for _, effect := range a.toEtcd() {
			effect()
		}
		a.tick()
	}
}

func (a *action) downgrade(g *group) {
	require(a.dir.etcd.Release == "3.6", "a needless downgrade")
	g.version, g.downgraded = "3.6", true
}

func (t *trial) checkBack(flags Flags) {
	for _, member := range t.dir.members {
		m := t.machines[member.address]
		require(m.Etcd && m.program == etcdProgram && t.quorum(m.in()), "%s does not run etcd", m.address)
		require(!m.Moving && !m.Halted && !m.Enabled, "%s is unfinished", m.address)
	}
	w, _ := t.observe(flags)
	groups, last := Plan(w)
	require(len(groups) == 0 && len(last.Problems) == 0, "a second run has more to do")
}
