package planner

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"troupe/cmd/internal/backup/replay"
)

var (
	firstSeed = flag.Uint64("plan.seed", 1, "the first seed")
	runs      = flag.Uint64("plan.runs", 200, "how many seeds to try")
)

// Each case founds a cluster of one to five, and does a few tasks. Runs are interrupted inside their steps.
//
// In an even case nothing else goes wrong, so each task must end as the directory says. An odd case also loses hosts
// and volumes, edits files by hand, and uses older copies of the directory. There a run may refuse. In both, no rule of
// effects_test.go is ever broken, and a run that reports success has left nothing to do.
func TestPlanner_IsSafeAndConverges(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*runs; seed++ {
		if broken, log := try(seed, 0); broken != "" {
			t.Fatalf("-plan.seed=%d: %s\n%s", seed, broken, strings.Join(log, "\n"))
		}
	}
}

// trial is one case, with what its administrator remembers.
type trial struct {
	*site
	hostile bool
	release int
	flags   Flags
}

// newTrial begins with so many empty machines.
func newTrial(seed uint64, machines int) *trial {
	t := &trial{release: 12, site: &site{rand: rand.New(rand.NewPCG(seed, 0)), machines: map[string]*machine{},
		dir: &directory{issued: map[string]bool{}, settings: Settings{}}}}
	for i := range machines {
		t.addresses = append(t.addresses, fmt.Sprint("h", i+1))
		t.wipe(t.addresses[i])
	}
	return t
}

// play runs a case, and returns the rule that it has broken.
func play(seed uint64, off guard, tasks func(*trial)) (broken violation, log []string) {
	t := newTrial(seed, 8)
	t.off = off
	t.hostile = seed%2 == 1
	defer func() {
		log = t.log
		if r := recover(); r != nil {
			var known bool
			if broken, known = r.(violation); !known {
				panic(fmt.Sprint("seed ", seed, ": ", r))
			}
		}
	}()
	tasks(t)
	return "", nil
}

func try(seed uint64, off guard) (violation, []string) {
	return play(seed, off, (*trial).bootstrapAndChange)
}

func (t *trial) bootstrapAndChange() {
	if t.chance(50) {
		t.dir.settings["backup-url"] = "1"
	}
	t.initialize(1 + t.rand.IntN(5))
	for range 5 {
		t.finishTask()
		t.flags = Flags{}
		for range 1 + t.rand.IntN(2) {
			t.editDirectory()
		}
	}
}

func (t *trial) chance(percent int) bool { return t.rand.IntN(100) < percent }

func (t *trial) say(values ...any) { t.log = append(t.log, strings.TrimSpace(fmt.Sprintln(values...))) }

func (t *trial) wipe(address string) {
	t.machines[address] = &machine{address: address, Files: map[string]File{}}
}

func (t *trial) usePackage() { t.flags.Package = fmt.Sprintf("0.%d.0-1", t.release) }

func (t *trial) initialize(members int) {
	for i := range members {
		t.addMember(t.next("m"), t.addresses[i])
	}
	for i := range t.dir.members {
		t.dir.members[i].folder.BootstrapSettings = BootstrapSettings{Members: t.dir.list(), New: true}
	}
	t.copies = append(t.copies, t.dir.clone())
}

// addMember is `cert member`.
func (t *trial) addMember(name, address string) {
	t.say("cert member", name, address)
	d := t.dir
	d.members = append(d.members, member{name: name, address: address, key: t.next("key")})
	m := &d.members[len(d.members)-1]
	t.renew(m)
	m.folder = Config{Settings: d.settingsOf(name), Members: d.list(), Learner: true}
	d.record = d.record.Know(address, m.folder.Settings.Digest()).Know(FolderPlace(name), m.folder.Settings.Digest())
	t.usePackage()
}

func (t *trial) renew(m *member) {
	serial := t.next("serial")
	m.serials = append(slices.Clone(m.serials), serial)
	t.dir.issued[serial] = true
}

// revoke is `cert revoke`, which refuses the only member.
func (t *trial) revoke(m member) bool {
	d := t.dir
	if len(d.members) == 1 {
		return false
	}
	t.say("cert revoke", m.name, m.address)
	for _, serial := range m.serials {
		d.revoked = append(d.revoked, Revoked{Serial: serial, Name: m.name, Addresses: []string{m.address}})
	}
	d.revokedKeys = append(d.revokedKeys, m.key)
	d.members = slices.DeleteFunc(d.members, func(other member) bool { return other.name == m.name })
	return true
}

// spare returns a host that is no member's, or "". It may have the files of a former one.
func (t *trial) spare() string {
	for _, i := range t.rand.Perm(len(t.addresses)) {
		if m := t.machines[t.addresses[i]]; !t.dir.has(m.address) && !m.dead && m.Unit == Stopped {
			return m.address
		}
	}
	return ""
}

func (t *trial) grow(name string) {
	if address := t.spare(); address != "" {
		t.addMember(name, address)
	}
}

func (t *trial) editDirectory() {
	d := t.dir
	m := pick(t.site, d.members)
	switch task := t.rand.IntN(12); task {
	case 0:
		t.say("cert renew")
		for i := range d.members {
			t.renew(&d.members[i])
		}
	case 1:
		t.say("cert revoke of a client")
		d.clientSerials = append(d.clientSerials, t.next("serial"))
	case 2, 3:
		key := pick(t.site, []string{"quota-prefix-bytes", "log-level", "fault"})
		t.say("set", key)
		d.settings[key] = t.next("")
	case 4:
		if t.flags.Package == "" {
			t.release += pick(t.site, []int{1, -1})
			t.usePackage()
		}
	case 5:
		if len(d.members) < 5 {
			t.grow(t.next("m"))
		}
	case 6:
		t.revoke(m)
	case 7, 8:
		t.replace(m)
	case 9:
		t.moveToNewHosts()
	default:
		t.askForRestore()
	}
}

func (t *trial) moveToNewHosts() {
	for _, old := range slices.Clone(t.dir.members) {
		t.grow(t.next("m"))
		t.revoke(old)
	}
}

// replace gives a member a successor with the same name or host, perhaps after the loss of its disk or its host.
func (t *trial) replace(m member) {
	old := t.machines[m.address]
	up := 0
	if g := old.in(); g != nil {
		up, _ = t.voters(g)
	}
	spared := up >= 3 && up == len(old.disk.group.entries)
	if len(t.dir.members) < 2 || !t.revoke(m) {
		return
	}
	switch loss := t.rand.IntN(3); {
	case loss == 0 && spared:
		t.say("lose", m.address)
		old.dead = true
		t.grow(m.name)
		return
	case loss == 1 && spared:
		t.say("wipe", m.address)
		t.wipe(m.address)
	}
	t.addMember(pick(t.site, []string{m.name, t.next("m")}), m.address)
}

func (t *trial) askForRestore() {
	if t.chance(40) {
		t.say("lose all data")
		for _, m := range t.dir.members {
			t.wipe(m.address)
		}
	}
	t.usePackage()
	t.flags.Revision = 5
	t.flags.Restore = Restore{File: pick(t.site, []string{"a.db", "b.db"}), Start: 5 + replay.BumpStep}
	t.flags.Again = !t.hostile || t.chance(50)
	delete(t.dir.settings, "fault")
}

// finishTask runs apply until it is not interrupted. The administrator takes back a setting that has failed.
func (t *trial) finishTask() {
	for attempt := 0; ; attempt++ {
		for t.hostile && t.chance(45) {
			t.mishap()
		}
		result := t.apply(attempt < 3 && t.chance(70))
		t.say("->", result)
		switch {
		case result == interrupted && t.hostile && t.chance(30):
			t.say("second thoughts")
			t.flags.Restore = Restore{}
			if m := t.machines[pick(t.site, t.dir.members).address]; m.MarksBootstrap && m.Config.New && m.Unit == Stopped {
				t.say("start by hand", m.address)
				m.Unit = Starting
				m.loaded, m.program = m.Config.Settings, m.Version
			}
			t.editDirectory()
		case result == interrupted:
		case t.dir.settings["fault"] != "" && result != done:
			delete(t.dir.settings, "fault")
		default:
			require(t.hostile || result == done, "the task does not finish")
			t.copies = append(t.copies, t.dir.clone())
			t.recover()
			return
		}
	}
}

// recover ends most of the faults that pass by themselves.
func (t *trial) recover() {
	for _, address := range t.addresses {
		if m := t.machines[address]; t.hostile && t.chance(80) {
			m.closed, m.busy = false, false
		}
	}
}

func (t *trial) mishap() {
	member := &t.dir.members[t.rand.IntN(len(t.dir.members))]
	m := t.machines[member.address]
	edit := func(c *Config, key string) {
		if c.Settings != nil {
			c.Settings = maps.Clone(c.Settings)
			c.Settings[key] = t.next("")
		}
	}
	mishaps := []struct {
		name   string
		happen func()
	}{
		{"ssh fails", func() { m.closed = true }},
		{"ssh fails", func() { m.closed = true }},
		{"the host is lost", func() { m.dead = true }},
		{"the member stops", m.stop},
		{"the member stops with 78", func() { m.stop(); m.Refused = true }},
		{"another run has the lock", func() { m.busy = true }},
		{"the host is wiped", func() { t.wipe(m.address) }},
		{"the host is another cluster's", func() { t.giveAway(m) }},
		{"the volume is unmounted", func() { t.unmount(m) }},
		{"all volumes are unmounted", func() { t.unmount(slices.Collect(maps.Values(t.machines))...) }},
		{"troupe.yaml is edited", func() { edit(&m.Config, pick(t.site, []string{"own", "initial-cluster-state"})) }},
		{"data-dir is changed", func() { t.dir.settings["data-dir"] = "2" }},
		{"the folder is edited", func() { edit(&member.folder, "own") }},
		{"a key is replaced", func() { m.Files[ServerKey] = File{Digest: "own"} }},
		{"--overwrite", func() { t.flags.Overwrite = true }},
		{"no --restore", func() { t.flags.Restore = Restore{} }},
		{"a release is skipped", func() { t.flags.Package = fmt.Sprintf("0.%d.0-1", t.release+2) }},
		{"the backup changes", func() { t.backup = pick(t.site, []BackupDir{BackupUsed, BackupMissing}) }},
		{"an older copy is used", func() { t.dir = pick(t.site, t.copies).clone() }},
		{"the record is lost", func() { t.dir.record = Record{} }},
		{"the directory changes again", t.editDirectory},
		{"the directory changes again", t.editDirectory},
		{"the member is removed by hand", func() { t.removeByHand(m) }},
		{"the member is restored alone", func() { t.restoreAlone(m, member.name) }},
	}
	chosen := pick(t.site, mishaps)
	t.say("mishap:", chosen.name, m.address)
	chosen.happen()
}

func (t *trial) giveAway(m *machine) {
	t.wipe(m.address)
	m = t.machines[m.address]
	m.foreign = true
	m.Config.Settings = t.dir.settingsOf(pick(t.site, t.dir.members).name)
	m.Config.Settings["initial-cluster-token"] = `"other"`
}

func (t *trial) unmount(machines ...*machine) {
	for _, m := range machines {
		if m.disk != nil && !m.MarksBootstrap {
			m.stop()
			m.hidden, m.disk = m.disk, nil
		}
	}
}

func (t *trial) removeByHand(m *machine) {
	if g := m.in(); t.quorum(g) && len(g.entries) > 2 {
		g.entries = slices.DeleteFunc(g.entries, func(s memberEntry) bool { return s.ID == m.disk.id })
		m.stop()
	}
}

func (t *trial) restoreAlone(m *machine, name string) {
	if m.in() != nil && m.Restore.Token == "" && !m.MarksBootstrap {
		m.disk = t.diskIn(m, t.group(t.next("alone"), name+"="+peerURL(m.address), 1, nil))
		m.disk.group.users = true
	}
}

const (
	done        = "done"
	interrupted = "interrupted"
)

// apply is one run. It returns done, interrupted, or why it has failed.
func (t *trial) apply(interrupt bool) string {
	flags := t.flags
	if flags.Restore.File != "" {
		flags.Restore.Token = t.next("restore")
	}
	t.say("apply", flags)
	t.tick()
	before, _ := t.observe(flags)
	var planned [][]Step
	if !t.hostile {
		planned, _ = Plan(before)
	}
	attempts := map[string]int{}
	for waits, rounds := 0, 0; ; rounds++ {
		require(rounds < 400, "the run does not end")
		w, seen := t.observe(flags)
		next := Next(w)
		t.dir.record = w.Remember(next)
		switch {
		case len(next.Steps) == 0 && next.Waiting != "" && waits < 2:
			waits++
			t.tick()
			continue
		case len(next.Steps) == 0 && next.Waiting == "" && len(next.Problems) == 0:
			t.checkDone(flags)
			return done
		case len(next.Steps) == 0:
			return fmt.Sprint("refused: ", next.Waiting, next.Problems)
		}
		waits = 0
		cut := interrupt && t.chance(20)
		for _, s := range next.Steps {
			text := "  " + string(s.Kind) + " " + s.Address + " " + s.Text()
			if attempts[text]++; attempts[text] > 2 && s.Kind == Start {
				return "no lasting effect"
			}
			t.log = append(t.log, text)
			t.checkPlanned(s, before, planned)
			a := &action{site: t.site, Step: s, flags: flags, seen: seen, want: w.Host(s.Address).Want, m: t.machines[s.Address]}
			if t.carryOut(a, w, cut); a.failed && !cut {
				return "a member has failed"
			}
		}
		if cut {
			return interrupted
		} else if next.Steps[0].Kind == Release {
			flags.Restore = Restore{}
		}
		flags.Saved = flags.Saved || next.Steps[0].Kind == SaveSnapshot
		t.passTime()
	}
}

func (t *trial) carryOut(a *action, w World, cut bool) {
	a.check(w)
	effects := a.effects()
	if cut { // with all of them, only the reply is lost
		effects = effects[:t.rand.IntN(len(effects)+1)]
	}
	for _, effect := range effects {
		effect()
	}
}

func (t *trial) passTime() {
	if t.chance(70) {
		t.tick()
	}
	if t.hostile && t.chance(3) {
		m := t.machines[pick(t.site, t.dir.members).address]
		t.say("mishap during the run: lose", m.address)
		m.dead = true
	}
}

// checkPlanned holds After to the truth: what the administrator has confirmed is what happens. Without a quorum, the
// plan cannot know the members.
func (t *trial) checkPlanned(s Step, before World, planned [][]Step) {
	foreseeable := before.Cluster.Quorum || !before.some(func(h Host) bool { return h.Data }) ||
		slices.ContainsFunc(planned, func(steps []Step) bool { return steps[0].Kind == Swap })
	if t.hostile || t.dir.settings["fault"] != "" || !foreseeable {
		return
	}
	require(slices.ContainsFunc(slices.Concat(planned...), func(p Step) bool {
		return p.Kind == s.Kind && p.Address == s.Address && (p.Outage || !s.Outage)
	}), "the plan did not have this step")
}

func (t *trial) checkDone(flags Flags) {
	if flags.ToEtcd {
		t.checkBack(flags)
		return
	}
	g := t.machines[t.dir.members[0].address].in()
	require(t.quorum(g) && len(g.entries) == len(t.dir.members), "the cluster has other members")
	require(g.users || t.dir.etcd.Release != "", "the cluster has no users")
	for _, h := range t.dir.describe().Hosts {
		m := t.machines[h.Address]
		require(!m.Etcd && !m.Moving, "%s has not moved", h.Address)
		require(m.in() == g && !g.entry(m.disk.id).Learner, "%s is no voter", h.Address)
		require(maps.Equal(m.loaded, h.Want.Settings), "%s runs with other settings", h.Address)
		require(flags.Package == "" || m.program == flags.Package, "%s runs another program", h.Address)
		require(maps.EqualFunc(m.Files, h.Want.Files, File.same), "%s has other files", h.Address)
		require(m.Config.lists(t.dir.list()) && !m.Config.New && !m.MarksBootstrap && !m.Changing && m.Enabled,
			"%s is unfinished", h.Address)
	}
	require(flags.Restore.File == "" || g.file == flags.Restore.File, "the file was not restored")
	flags.Restore = Restore{}
	w, _ := t.observe(flags)
	groups, last := Plan(w)
	require(len(groups) == 0 && len(last.Problems) == 0, "a second run has more to do")
}

// In this rare case a revocation is withheld while its member is replaced, and the successor's host is then wiped.
func TestPlanner_TakesNoSuccessorForItsPredecessor(t *testing.T) {
	if broken, log := try(207983, 0); broken != "" {
		t.Fatalf("%s\n%s", broken, strings.Join(log, "\n"))
	}
}

// In this rare case a founder is revoked before its host has the files, and another founder is started by hand.
func TestPlanner_KnowsAnInitialMemberThatNeverGotItsFiles(t *testing.T) {
	if broken, log := try(302023, 0); broken != "" {
		t.Fatalf("%s\n%s", broken, strings.Join(log, "\n"))
	}
}
