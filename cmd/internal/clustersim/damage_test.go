package clustersim

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disk"
	"troupe/storeactor"
	"troupe/storeactor/filetest"
)

const (
	// damagedContent at databasePath stands for a database that fails its checks, which the model has none of.
	damagedContent = "damaged"
	repairRecord   = dataDir + "/member/repair"
	repairRefusal  = "does not repair itself"
	// draftOperations is about how many disk operations a repair takes before it changes anything.
	draftOperations = 25

	damageKept = "damaged files are kept, and change only with a quorum and at most twice"
)

func simulateDamage(t *testing.T, seed uint64, bug mutation) *world {
	w := newFormingWorld(t, seed, bug)
	w.configureBackup(0)
	w.cfg.Learner.PromoteAfter = 0
	w.cfg.Archive.BaseInterval *= 4
	w.backup.glitchOdds = 300
	voters := []int{3, 3, 5}[seed%3]
	for range voters + 1 {
		w.addMachine()
	}
	w.accidents = &accidentRun{scratchDir: t.TempDir(), home: w.members[:voters], neighbours: w.members[voters:]}
	return w.play(w.haveDamage)
}

// haveDamage is the main task of a run.
func (w *world) haveDamage() {
	r := w.accidents
	w.faulty = true
	w.spawn(nil, w.writeToEveryList)
	w.startAll(w.members)
	w.requireUnattended("the neighbour's first start", r.neighbours)
	w.requireUnattended("the first start", r.home)
	r.restore = "latest"
	w.requirePassingFault()
	w.requireRemedy(w.anyOf(r.home))
	w.requireUnattended("the return of the others", r.home)
	m := w.anyOf(r.home)
	for earlier := range 1 + w.random.IntN(3) {
		w.sleep(2*time.Second + w.upTo(2*time.Second))
		w.requireRepair(m, earlier)
	}
	w.requireAllWrites()
	w.loseAllButDamaged(w.anyOf(r.home))
	w.heal()
}

// requirePassingFault restarts some or all members while they cannot read their databases, for up to 12 s.
func (w *world) requirePassingFault() {
	home := w.accidents.home
	ids := map[*member]proto.MemberID{}
	for _, m := range home {
		ids[m] = m.process.troupe.Meta.Member
	}
	until := w.now() + 2*time.Second + w.upTo(w.upTo(10*time.Second))
	for _, m := range home[w.random.IntN(len(home)):] {
		w.host(m).unreadableUntil = until
		m.process.exit(w.oneIn(2), time.Second)
	}
	w.sleep(until - w.now())
	w.requireUnattended("a passing fault", home)
	for _, m := range home {
		if m.process.troupe.Meta.Member != ids[m] || len(keptFiles(m)) > 0 {
			w.fail(damageKept, "%s was repaired after a passing fault", m.Name)
		}
	}
}

// requireRemedy puts a damaged database right while its member waits for a quorum that needs it.
func (w *world) requireRemedy(m *member) {
	id := m.process.troupe.Meta.Member
	for _, other := range w.others(m)[:len(w.accidents.home)/2] {
		other.process.exit(false, time.Hour)
		defer w.start(other)
	}
	w.sleep(3 * w.cfg.Election)
	m.process.exit(false, time.Second)
	check(m.disk.WriteFile(databasePath, []byte(damagedContent)))
	repairing := func() bool { return m.process.searching != nil && m.process.searching.State() == lifecycle.Repairing }
	if !w.eventually(time.Minute, repairing) {
		w.fail(liveness, "%s does not wait for its repair%s", m.Name, w.describeForming())
	}
	p := m.process
	check(m.disk.Remove(databasePath))
	check(m.disk.SyncDir(snapDir, disk.CreateDir))
	if !w.eventually(time.Minute, func() bool { return p.serving }) || p.troupe.Meta.Member != id {
		w.fail(unattended, "%s does not return after the remedy%s", m.Name, w.describeForming())
	}
	w.note("remedy without a restart", m)
}

// requireRepair damages a member, perhaps among other accidents.
func (w *world) requireRepair(m *member, earlierRepairs int) {
	old := walOf(m).Member
	w.damage(m)
	files := memberFiles(m)
	keptBefore := keptFiles(m)
	switch {
	case earlierRepairs == 2:
		w.note("damage recurs", m)
		w.requireUntouched(m, files)
		removeKept(m)
		clear(keptBefore)
	case w.oneIn(4):
		w.note("damage without a quorum", m)
		w.stopOthers(m, len(w.accidents.home)/2)
		w.requireUntouched(m, files)
	case w.oneIn(4):
		w.misdirect(w.anyOf(w.accidents.home))
	default:
		w.crashDuringRepair(m)
	}
	w.requireUnattended("a damaged member", w.accidents.home)
	if walOf(m).Member == old {
		w.fail(oneDisk, "%s keeps its ID after a repair", m.Name)
	}
	maps.Copy(files, keptBefore)
	kept := slices.Collect(maps.Values(keptFiles(m)))
	for name, content := range files {
		if !slices.Contains(kept, content) {
			w.fail(damageKept, "%s has lost %s", m.Name, name)
		}
	}
	w.note("damaged member repaired", m)
}

// damage leaves the member down for a moment, with a damaged database or WAL.
func (w *world) damage(m *member) {
	if p := m.process; p.serving && w.oneIn(3) {
		w.note("damage found while running", m)
		p.troupe.Member.FailAtOnce(storeactor.ErrFileDamaged)
		if !w.eventually(time.Minute, func() bool { return p.dead }) {
			w.fail(liveness, "%s does not stop", m.Name)
		}
	}
	m.process.exit(true, time.Second)
	m.process.losePower() // so that only durable files count, however the process has ended
	if w.oneIn(2) {
		for _, name := range must(m.disk.List(walDir)) {
			content := must(m.disk.ReadFile(walDir + "/" + name))
			if strings.HasSuffix(name, ".wal") {
				content[len(bytes.TrimRight(content, "\x00"))/2] ^= 0x10
				check(m.disk.WriteFile(walDir+"/"+name, content))
			}
		}
	}
	if walOf(m).Member == 0 {
		w.note("WAL damaged", m)
		return
	}
	w.note("database damaged", m)
	check(m.disk.WriteFile(databasePath, []byte(damagedContent)))
}

func (w *world) others(m *member) []*member {
	return slices.DeleteFunc(slices.Clone(w.accidents.home), func(other *member) bool { return other == m })
}

func (w *world) stopOthers(m *member, count int) {
	for _, other := range w.others(m)[:count] {
		other.process.exit(false, 11*time.Second)
	}
}

func (w *world) requireUntouched(m *member, files map[string]string) {
	w.sleep(10 * time.Second)
	if m.process.troupe != nil || !maps.Equal(files, memberFiles(m)) {
		w.fail(damageKept, "%s has changed or opened its files%s", m.Name, w.describeForming())
	}
}

// crashDuringRepair returns after the crash, or when the repair has got through.
func (w *world) crashDuringRepair(m *member) {
	w.start(m)
	p := m.process
	p.crashIn = 1 + w.random.IntN(30)
	if !w.oneIn(4) {
		p.crashIn += draftOperations
	}
	w.eventually(time.Minute, func() bool { return p.dead || p.troupe != nil })
	p.crashIn = 0
	if _, err := m.disk.ReadFile(repairRecord); err == nil && p.dead {
		w.note("repair interrupted", m)
	}
}

// loseAllButDamaged must lead to no new or restored cluster, however far the repair has come.
func (w *world) loseAllButDamaged(m *member) {
	clusters := len(w.accidents.timelines)
	w.damage(m)
	removeKept(m)
	if !w.oneIn(3) {
		w.crashDuringRepair(m)
	}
	if len(memberFiles(m)) == 0 {
		w.note("all others lost with the files aside", m)
	}
	for _, other := range w.others(m) {
		w.replaceVolume(other)
	}
	begun := w.count["restore begun"]
	w.sleep(15 * time.Second)
	if len(w.accidents.timelines) > clusters || w.count["restore begun"] > begun {
		w.fail(bootstrappedEmpty, "the damaged %s has counted as empty%s", m.Name, w.describeForming())
	}
}

func (w *world) requireAllWrites() {
	for _, m := range w.accidents.home {
		writes := m.process.timeline(walOf(m).Cluster).writes
		hasAll := func() bool {
			image := imageOf(m.database)
			return !slices.ContainsFunc(writes, func(written write) bool {
				return !bytes.Contains(image, fmt.Appendf(nil, "=0a%02x%x", len(written.key), written.key))
			})
		}
		for end := w.now() + time.Minute; !hasAll() && w.now() < end; {
			w.sleep(time.Second)
		}
		if !hasAll() {
			w.fail(writesLast, "%s lacks an acknowledged write", m.Name)
		}
	}
}

func memberFiles(m *member) map[string]string { return filesEndingIn(m, ".wal", "/db") }
func keptFiles(m *member) map[string]string   { return filesEndingIn(m, ".damaged") }

// filesEndingIn returns the contents of files by their paths.
func filesEndingIn(m *member, suffixes ...string) map[string]string {
	files := map[string]string{}
	for _, dir := range []string{walDir, snapDir} {
		names, _ := m.disk.List(dir) // a new member has none
		for _, name := range names {
			path := dir + "/" + name
			if slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(path, suffix) }) {
				files[path] = string(must(m.disk.ReadFile(path)))
			}
		}
	}
	return files
}

// removeKept is the operator, who allows another repair.
func removeKept(m *member) {
	for _, path := range slices.Sorted(maps.Keys(keptFiles(m))) {
		check(m.disk.Remove(path))
	}
	check(m.disk.RemoveAll(dataDir + "/damaged"))
	for _, dir := range []string{walDir, snapDir, dataDir} {
		check(m.disk.SyncDir(dir, disk.CreateDir))
	}
}

// openUnlessDamaged is openDatabase among accidents. The model is not on the disk, so it follows the WAL aside.
func (p *process) openUnlessDamaged(path string) (storeactor.File, error) {
	if p.w.now() < p.w.host(p.member).unreadableUntil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: syscall.EIO}
	}
	if content, _ := p.disk.ReadFile(databasePath); string(content) == damagedContent {
		return nil, storeactor.ErrFileDamaged
	}
	if len(keptFiles(p.member)) > 0 && !must(raftactor.LogExists(p.disk, walDir)) {
		p.database = filetest.NewModelFile(p.databaseOptions())
	}
	return p.reopenDatabase(path)
}

// inspectAnyDatabase is inspectSnapshot, which also finds the member's own database.
func (p *process) inspectAnyDatabase(path string) (storeactor.SnapshotInfo, error) {
	if _, err := p.disk.ReadFile(path); err != nil && path == databasePath {
		p.database = p.database.Reopen()
		return p.database.Inspect()
	}
	return p.inspectSnapshot(path)
}

var damageSuite = suite{simulate: simulateDamage, seeds: 9, coverage: []string{
	"WAL damaged", "database damaged", "damage found while running", "damage recurs", "damage without a quorum",
	"repair interrupted", "damaged member repaired", "all others lost with the files aside",
	"member waits for its disk", "remedy without a restart",
}}

func TestDamageAccidents(t *testing.T) { damageSuite.run(t) }
