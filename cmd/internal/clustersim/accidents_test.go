package clustersim

import (
	"regexp"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/disktest"
)

// accidentRun is the state of a run in which volumes and names meet accidents.
type accidentRun struct {
	// home is the list that has the accidents and a backup. neighbours is another list with the same token.
	home, neighbours []*member
	hosts            [membersMax]host
	// restore and chain are --initial-restore and --initial-restore-chain at home.
	restore, chain string
	timelines      []*timeline
	// toldRemoved are the members that a peer has told of their removal.
	toldRemoved []raftactor.LogMeta
	// knowing are the disks on which a member has found its history superseded.
	knowing    []*disktest.Disk
	scratchDir string
	drill      drill
	// waitsInFull says that a restored cluster waits as long for its predecessor as a real one does.
	waitsInFull bool
}

// host is what such a run adds to a machine.
type host struct {
	// hidden is the data directory that is not in use: the volume, or the root disk under it.
	hidden dataDirectory
	// The machine's name leads to wrongHost until wrongUntil.
	wrongHost  *member
	wrongUntil time.Duration
	role       proto.LearnerRole
	// exit is why the last process has ended by itself or withholds its data, or nil.
	exit error
	// Reads of the database fail until unreadableUntil.
	unreadableUntil time.Duration
}

func (w *world) host(m *member) *host { return &w.accidents.hosts[m.ID-1] }

func (w *world) listOf(m *member) []*member {
	if slices.Contains(w.accidents.home, m) {
		return w.accidents.home
	}
	if w.isDrill(m) {
		return []*member{m}
	}
	return w.accidents.neighbours
}

// resolve returns the machine that a question to a URL reaches.
func (w *world) resolve(url string) *member {
	m := w.machineAt(url)
	if w.accidents != nil && w.faulty && w.now() < w.host(m).wrongUntil {
		return w.host(m).wrongHost
	}
	return m
}

// layouts are the numbers of voters and of learners at home, and of neighbours.
var layouts = [][3]int{{3, 0, 3}, {3, 0, 1}, {3, 1, 1}, {5, 0, 1}, {3, 0, 1}, {1, 0, 1}, {3, 0, 0}}

func simulateAccidents(t *testing.T, seed uint64, bug mutation) *world {
	w := newFormingWorld(t, seed, bug)
	w.configureBackup(0)
	w.cfg.MaxLearners, w.cfg.Learner.PromoteAfter = 1, 0
	w.cfg.Archive.BaseInterval *= 4
	w.backup.glitchOdds = 300 // a restore needs hundreds of calls, which a real client would retry
	layout, r := layouts[seed%uint64(len(layouts))], &accidentRun{scratchDir: t.TempDir()}
	w.accidents = r
	r.waitsInFull = seed%3 == 0
	for range layout[0] + layout[1] + layout[2] {
		m := w.addMachine()
		w.host(m).hidden = w.takeDirectory(m)
	}
	r.home, r.neighbours = w.members[:layout[0]+layout[1]], w.members[layout[0]+layout[1]:]
	for _, m := range r.home[layout[0]:] {
		w.host(m).role = proto.LearnerStandby
	}
	if w.oneIn(2) {
		w.note("an archive each", r.home[0])
		for _, m := range r.home[:layout[0]] {
			m.mountPoint = newVolume()
		}
	}
	return w.play(w.haveAccidents)
}

// haveAccidents is the main task of a run. It begins with losses that must heal unattended.
func (w *world) haveAccidents() {
	r := w.accidents
	w.faulty = true
	w.spawn(nil, w.writeToEveryList)
	w.startAll(r.neighbours)
	w.requireUnattended("the neighbours' first start", r.neighbours)
	if w.oneIn(2) {
		w.misdirect(w.anyOf(r.home))
	}
	w.startAll(r.home)
	w.requireUnattended("the first start", r.home)
	r.restore = "latest"
	w.awaitRestorable()
	switch w.random.IntN(4) {
	case 0:
		w.loseOneVolume()
	case 1:
		w.loseAllVolumes()
	}
	for range 2 + w.random.IntN(4) {
		if w.oneIn(4) {
			w.practiseRestore()
		}
		w.injectAccident()
		if w.oneIn(3) {
			w.sleep(w.upTo(5 * time.Second))
			continue
		}
		w.eventually(10*time.Second, func() bool { return w.allServe(r.home) })
		w.sleep(w.upTo(8 * time.Second))
	}
	w.heal()
	w.operate()
	w.requireUnattended("the neighbours", r.neighbours)
}

func (w *world) anyOf(members []*member) *member { return members[w.random.IntN(len(members))] }

func (w *world) startAll(members []*member) {
	for _, m := range members {
		w.clock.AfterFunc(w.upTo(time.Second), func() { w.start(m) })
	}
}

func (w *world) requireUnattended(what string, members []*member) {
	if !w.eventually(3*time.Minute, func() bool { return w.serveAsOne(members) }) {
		w.fail(unattended, "%s%s", what, w.describeForming())
	}
}

func (w *world) serveAsOne(members []*member) bool {
	return w.allServe(members) && !slices.ContainsFunc(members, func(m *member) bool {
		t := m.process.troupe
		return t.Meta.Cluster != members[0].process.troupe.Meta.Cluster || t.Member.State() != lifecycle.Serving
	})
}

// loseOneVolume does so also beside a standby, a dead learner or a wrong name.
func (w *world) loseOneVolume() {
	living := w.accidents.home
	if len(living) == 1 {
		return
	}
	if len(living) == 5 {
		dying := living[4]
		w.replaceVolume(dying)
		w.eventually(time.Minute, func() bool { return !dying.process.dead && dying.process.troupe != nil })
		w.note("learner dies", dying)
		dying.process.exit(true, time.Hour)
		defer w.start(dying)
		living = living[:4]
	}
	lost := w.anyOf(living)
	if w.oneIn(2) {
		w.misdirect(lost)
	}
	w.replaceVolume(lost)
	w.requireUnattended("one lost volume", living)
	w.note("one volume healed", lost)
}

func (w *world) awaitRestorable() {
	for end := w.now() + time.Minute; w.now() < end && !w.backupsRestore(); {
		w.sleep(time.Second)
	}
}

// loseAllVolumes must heal unattended if every archive can be restored. The archives differ if a member was down.
func (w *world) loseAllVolumes() {
	home := w.accidents.home
	if len(home) > 1 && w.oneIn(2) {
		home[0].process.exit(true, 4*time.Second)
		w.sleep(3 * time.Second)
	}
	for _, m := range home {
		w.replaceVolume(m)
	}
	if !w.eventually(3*time.Minute, func() bool { return w.serveAsOne(home) }) && w.backupsRestore() {
		w.fail(unattended, "the loss of all volumes%s", w.describeForming())
	}
	w.note("all volumes lost", home[0])
}

// The accidents that drawAccident may prefer.
const lateVolumes, unreadBackup = 3, 7

func (w *world) injectAccident() {
	home := w.accidents.home
	m, other := w.anyOf(home), w.anyOf(w.members)
	switch w.drawAccident(15) {
	case 0, 1, 2:
		w.note("all volumes go or return", m)
		w.toggleVolumes(home...)
	case lateVolumes, 4, 5:
		w.attachLate()
	case 6:
		w.note("some volumes go or return", m)
		w.toggleVolumes(slices.DeleteFunc(slices.Clone(home), func(*member) bool { return w.oneIn(2) })...)
	case unreadBackup:
		w.note("all volumes go or return while the archive is away", m)
		w.backup.awayUntil = w.now() + w.upTo(10*time.Second)
		w.toggleVolumes(home...)
	case 13:
		w.backup.awayUntil = w.now() + w.upTo(10*time.Second)
	case 8:
		w.cloneVolume(other, m)
	case 9:
		w.swapVolumes(m, w.anyOf(home))
	case 10:
		w.misdirect(w.anyOf(home))
		w.replaceVolume(m)
	case 11:
		w.partition([]*member{m}, w.upTo(10*time.Second))
	case 12:
		m.process.crashIn = 1 + w.random.IntN(20)
	default:
		for _, each := range home {
			w.replaceVolume(each)
		}
	}
}

func (w *world) misdirect(m *member) {
	w.note("name points at another member", m)
	h := w.host(m)
	h.wrongHost, h.wrongUntil = w.anyOf(w.members), w.now()+w.upTo(10*time.Second)
}

// attachLate restarts all members without their volumes. Most of those arrive while the members decide or restore.
func (w *world) attachLate() {
	home := w.accidents.home
	w.note("volumes arrive late", home[0])
	w.toggleVolumes(home...)
	step := []string{"start", "restore begun", "restore installed", "restored cluster joined"}[w.random.IntN(4)]
	before := w.count[step]
	w.eventually(30*time.Second, func() bool { return w.count[step] > before || w.allServe(home) })
	late := slices.DeleteFunc(slices.Clone(home), func(m *member) bool {
		return w.oneIn(6) || m.process.searching != nil && m.process.searching.State() != lifecycle.Searching && !w.oneIn(3)
	})
	w.sleep(w.upTo(w.upTo(w.upTo(time.Second))))
	w.toggleVolumes(late...)
	if w.oneIn(3) {
		w.sleep(w.upTo(10 * time.Second))
		w.toggleVolumes(late...)
	}
}

var chainAdvice = regexp.MustCompile(`--initial-restore-chain[ =]([0-9a-f]+-\d+)`)

// operate is the operator, who empties the members that do not serve, and chooses a chain if the members ask for one.
func (w *world) operate() {
	r := w.accidents
	for attempt := range 12 {
		if w.eventually(20*time.Second, func() bool { return w.serveAsOne(r.home) }) {
			return
		}
		w.note("operator steps in", r.home[0])
		if advice := chainAdvice.FindAllStringSubmatch(w.describeForming(), -1); advice != nil {
			w.note("operator chooses a chain", r.home[0])
			r.chain = advice[w.random.IntN(len(advice))][1]
		}
		leader := slices.IndexFunc(r.home, func(m *member) bool { return m.process.leads() })
		for _, m := range r.home {
			if leader >= 0 && attempt > 2 && w.host(m).exit != nil { // its own archive knows of another history
				w.note("operator gives a new backup URL", m)
				m.mountPoint = newVolume()
				m.mountPoint.urlSuffix = "-new"
			} else if leader < 0 || !w.serveAsOne([]*member{r.home[leader], m}) {
				w.replaceVolume(m)
			}
		}
	}
	w.fail(liveness, "the operator cannot make the members serve%s", w.describeForming())
}

// writeToEveryList is a client that would reach every cluster that serves.
func (w *world) writeToEveryList() {
	for ; w.faulty; w.sleep(w.upTo(300 * time.Millisecond)) {
		p := w.anyOf(w.members).process
		if p == nil || !p.serving {
			continue
		}
		written := write{key: string(w.uniqueValue()), began: w.tick()}
		w.spawn(p, func() {
			result, err := p.propose(&pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte(written.key)}})
			if err == nil {
				written.revision = result.Revision
				p.checkAcknowledged(written)
			}
		})
	}
}

var accidentCoverage = []string{
	"an archive each", "learner dies", "one volume healed", "all volumes lost", "volumes arrive late", "volume cloned",
	"volumes swapped", "name points at another member", "restore installed", "restore given up", "data withheld",
	"superseded history serves unknowingly", "member stops serving", "operator chooses a chain",
	"drill beside its original", "drill while its original is down", "drill with the flags of its original",
}

var accidentSuite = suite{simulate: simulateAccidents, seeds: 36, coverage: accidentCoverage,
	rare: []uint64{70117, 70157, 70266, 70303}}

func TestAccidents(t *testing.T) { accidentSuite.run(t) }
