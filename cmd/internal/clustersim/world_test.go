package clustersim

import (
	"encoding/binary"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors/actorstest"
	"troupe/cmd/node"
	"troupe/proto"
)

// world is one run: the cluster, its clients, and what the checkers know.
type world struct {
	scheduler
	bug               mutation
	cfg               node.Config
	learner           node.LearnerConfig // of the spare member
	latency, syncTime time.Duration
	// One message in glitchOdds is lost, one duplicated, and one delayed.
	glitchOdds   int
	segmentBytes int64
	mix          mix
	// restoredSize, if not 0, is the size of the cluster into which the first one is restored before the faults.
	restoredSize int
	// disks is nil unless only disks fail in this run.
	disks *diskRun
	// network is nil unless the run checks progress and placement on a bad network.
	network *networkRun
	// backups is nil unless the run is about the faults of the continuous backup.
	backups *backupRun
	// forming is nil unless the members run with --initial-cluster-state=auto.
	forming *formingRun
	// accidents is nil unless such members also meet accidents of volumes and names, and restore their archive.
	accidents *accidentRun
	// failovers is nil unless the run is about the writes that a failing leader takes with it.
	failovers *failoverRun
	// voters is nil unless members lose their databases while they run.
	voters *voterRun
	// strangers is nil unless a minority holds the data of another founding or restore.
	strangers *strangerRun
	// starts is nil unless the run is about the rules by which a start asks its peers.
	starts *startRun
	// forcing says that --force-new-cluster removes members, which the model does not follow.
	forcing bool
	// restoredSince says that a founder which starts again computes another cluster ID, as after a restore.
	restoredSince bool
	// secondBootstrap is the process in which such a founder has founded its cluster again.
	secondBootstrap *process
	// seed is the number from which the whole run follows.
	seed uint64
	// crashes is nil unless the run is about the crashes of a single member.
	crashes *crashRun
	// roundTrip, less jitter, is added to the latency until slowNetworkUntil.
	roundTrip, slowNetworkUntil time.Duration
	priorities                  [machinesMax]int

	backup bucket

	initialMembers []proto.Member
	members        []*member // the founders and those that may join, by ID
	links          [machinesMax][machinesMax]link
	// faulty is set while faults are injected and clients work.
	faulty bool
	// quorumLost ends a run that has met the limit of removalUnlearnt.
	quorumLost bool

	log            []*entry // by index
	raft           *raftHistory
	configurations []*proto.Membership
	applied        map[requestID]*entry
	refused        map[requestID]error
	leaders        map[proto.Term]*member
	// published is the highest index that any member has published.
	published   proto.Index
	highestTerm proto.Term
	leases      []*lease
	lock        lockHistory
	operations  []*operation
	logicalTime int64

	revisionTimes revisionTimes

	failure *violation // the first one ends the run
	count   map[string]int
	trace   hash.Hash64
	scratch []byte
}

type violation struct {
	invariant invariant
	at        time.Duration
	detail    string
}

func (v *violation) String() string {
	return fmt.Sprintf("%q violated at %v: %s", v.invariant, v.at, v.detail)
}

// newWorld has no members yet. Each kind of run has its own stream of random numbers.
func newWorld(t *testing.T, seed, stream uint64, bug mutation) *world {
	cryptotest.SetGlobalRandom(t, seed)
	clock := actorstest.NewManualClock()
	w := &world{
		random: rand.New(rand.NewPCG(seed, stream)), clock: clock, began: clock.Now(),
		bug: bug, count: map[string]int{}, trace: fnv.New64a(), segmentBytes: 4096,
		applied: map[requestID]*entry{}, refused: map[requestID]error{},
	}
	w.panicked = func(reason any, stack []byte) { w.fail(noFailStop, "%v\n%s", reason, stack) }
	w.configure(seed)
	return w
}

func simulateCluster(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0xc1, bug)
	size := 3
	if w.oneIn(3) {
		size = 5
	}
	// The kinds of run take turns, so that any 72 consecutive seeds have them all.
	planned := !*general
	switch {
	case planned && seed%4 == 0:
		w.planDiskRun(diskPlans[seed/4%uint64(len(diskPlans))])
	case planned && seed%8 == 6:
		w.planNetworkRun(networkPlans[seed/8%uint64(len(networkPlans))])
	case planned && isBackupSeed(seed):
	default:
		size = w.drawMix()
	}
	if seed%8 == 3 {
		w.drawPriorities()
	}
	if seed%5 == 0 {
		sizes := restoreSizes[seed/5%uint64(len(restoreSizes))]
		size, w.restoredSize = sizes[0], sizes[1]
	}
	if w.configureBackup(seed); planned && isBackupSeed(seed) {
		w.planBackupRun(backupPlans[seed/8%uint64(len(backupPlans))])
	}
	return w.playCluster(t, size)
}

// playCluster runs the scenario, and then checks the archive.
func (w *world) playCluster(t *testing.T, size int) *world {
	w.bootstrap(size)
	scratchDir := t.TempDir() // for the downloads of restores
	defer w.close()
	w.runTask(w.scenario)
	if w.failure == nil && w.backups != nil {
		w.auditBackup(scratchDir)
	}
	if w.failure == nil && !w.quorumLost {
		w.checkBackup(scratchDir)
	}
	return w
}

// restoreSizes are the numbers of members before and after a restore.
var restoreSizes = [][2]int{{1, 3}, {3, 5}, {5, 3}}

// bootstrap makes the machines of a new cluster.
func (w *world) bootstrap(size int) {
	w.members, w.initialMembers = nil, nil
	w.log = []*entry{{model: newModel()}}
	w.leaders, w.highestTerm = map[proto.Term]*member{}, 0
	w.raft = newRaftHistory()
	w.published = 0
	for range size {
		w.initialMembers = append(w.initialMembers, w.addMember(false).Member)
	}
	if !w.mix.resizes {
		w.addMember(true) // the spare
	}
	w.configurations = []*proto.Membership{{Members: w.initialMembers}}
}

// addMember makes the machine of a founder or a joiner.
func (w *world) addMember(joiner bool) *member {
	m := w.addMachine()
	m.joiner = joiner
	m.watchers = []*watcher{{key: keyOf(0), end: keyOf(lockSlot + 1), from: 1}}
	if w.backups != nil {
		m.flags, m.list = w.backups.flags, 1
	}
	w.mutateStorage(m)
	return m
}

// configure draws the flags and the hardware. Logs are short, so that a member that falls behind needs the WAL
// or a snapshot.
func (w *world) configure(seed uint64) {
	w.seed = seed
	w.latency, w.syncTime, w.glitchOdds = w.upTo(15*time.Millisecond), w.upTo(15*time.Millisecond), 15<<w.random.IntN(6)
	w.cfg = node.Default()
	c := &w.cfg
	c.DataDir, c.MaxWALs, c.MaxSnapshots = dataDir, 2, 2
	c.Election = time.Duration(5+w.random.IntN(6)) * c.Heartbeat
	c.SnapshotCount, c.CatchUpEntries = uint64(5+w.random.IntN(40)), uint64(1+w.random.IntN(8))
	c.WALCatchUpBytes = [7]int64{2: 16 << 10, 5: 1 << 30}[seed%7]
	c.BatchInterval, c.CompactionBatchLimit = w.upTo(500*time.Millisecond), 2+w.random.IntN(20)
	c.WatchProgressInterval = time.Second
	c.PreVote, c.FastFailover, c.StrictReconfigCheck = !w.oneIn(10), !w.oneIn(10), w.oneIn(4)
	w.learner = []node.LearnerConfig{
		{Role: proto.LearnerManual},
		{Role: proto.LearnerAuto, PromoteAfter: c.Election},
		{Role: proto.LearnerStandby, ReplaceAfter: 2 * c.Election},
	}[seed%3]
}

// scenario is the main task of a run.
func (w *world) scenario() {
	w.startInitialMembers()
	if w.disks == nil && w.oneIn(2) {
		w.setUpAuth()
	}
	if w.restoredSize != 0 {
		w.restoreInto(w.restoredSize)
		w.startInitialMembers()
	}
	w.count[fmt.Sprintf("%d members", len(w.initialMembers))]++
	switch {
	case w.disks != nil:
		w.breakDisks()
	case w.network != nil:
		w.breakNetwork()
	case w.backups != nil:
		w.breakBackup()
	default:
		w.breakAnything()
	}
	w.heal()
	w.checkRecovery()
	w.checkHistory()
	if w.backups != nil {
		w.checkBackupRecovery()
		w.awaitRevocations()
	}
	w.awaitBackup()
	w.outliveRetention()
}

func (w *world) startInitialMembers() {
	for _, m := range w.members[:len(w.initialMembers)] {
		w.start(m)
		w.sleep(w.upTo(w.cfg.Heartbeat / 2)) // a process ticks from its start, and real ones do not tick together
	}
	w.requireOfAll("the new cluster serves", func(*process) bool { return true })
}

// chaotic reports whether faults of every kind are being injected.
func (w *world) chaotic() bool {
	return w.faulty && w.disks == nil && w.network == nil && w.crashes == nil &&
		(w.failovers == nil || !w.failovers.calm) && (w.strangers == nil || !w.strangers.calm)
}

// breakAnything injects random faults under load.
func (w *world) breakAnything() {
	w.faulty = true
	for _, user := range users {
		w.spawn(nil, func() { w.registerClient(user) })
	}
	w.spawn(nil, w.lockClient)
	w.spawn(nil, w.lockClient)
	w.spawn(nil, w.administrator)
	w.spawn(nil, w.maintainer)
	if w.mix.resizes {
		w.spawn(nil, w.resize)
	} else {
		w.spawn(nil, w.replaceMember)
	}
	for range w.mix.faults {
		w.sleep(w.upTo(3 * w.cfg.Election))
		w.injectFault()
	}
	w.sleep(w.upTo(2 * w.cfg.Election))
	if w.learner.Role == proto.LearnerStandby {
		// Healing restarts the member that the standby is to replace. Other faults may still prevent the replacement.
		w.eventually(5*w.cfg.Election, func() bool { return w.count["standby learner promoted"] > 0 })
	}
}

// play runs a main task, and ends the run.
func (w *world) play(main func()) *world {
	defer w.close()
	w.runTask(main)
	return w
}

// runTask runs a main task to its end, or to the first violation.
func (w *world) runTask(main func()) {
	done := false
	w.spawn(nil, func() {
		main()
		done = true
	})
	for !done && w.failure == nil && !w.quorumLost {
		w.step()
		if w.steps > stepsMax {
			w.fail(liveness, "the run does not end%s", w.describe())
		}
	}
}

func (w *world) fail(broken invariant, format string, args ...any) {
	if w.failure == nil && !w.ended {
		w.failure = &violation{broken, w.now(), fmt.Sprintf(format, args...)}
	}
}

// tick advances logical time, which also orders what happens at the same virtual time.
func (w *world) tick() int64 {
	w.logicalTime++
	return w.logicalTime
}

// processes returns the latest process of each member that has been started and is not retired.
func (w *world) processes() []*process {
	all := make([]*process, 0, machinesMax)
	for _, m := range w.members {
		if m.process != nil && !m.retired {
			all = append(all, m.process)
		}
	}
	return all
}

func (w *world) anyProcess() *process {
	all := w.processes()
	return all[w.random.IntN(len(all))]
}

// leader returns the process of the member that was elected last.
func (w *world) leader() *process { return w.leaders[w.highestTerm].process }

func (p *process) leads() bool { return p.serving && p.troupe.Raft.Status().IsLeader() }

func (w *world) describe() string {
	if w.forming != nil {
		return w.describeForming()
	}
	var text strings.Builder
	for _, p := range w.processes() {
		fmt.Fprintf(&text, "\n%s: dead %t, serving %t", p.Name, p.dead, p.serving)
		for _, v := range p.watchers {
			fmt.Fprintf(&text, ", watch from %d", v.from)
		}
		if p.troupe != nil {
			fmt.Fprintf(&text, ", %v, %+v", p.life, *p.troupe.Raft.Status())
		}
		for _, c := range p.calls {
			fmt.Fprintf(&text, ", unanswered %s", c.name)
		}
	}
	return text.String()
}

// note counts and logs an event at a member.
func (w *world) note(event string, m *member) {
	w.count[event]++
	w.logf("%s: %s", m.Name, event)
}

func (w *world) traceMessage(m *raftpb.Message) {
	w.scratch = w.scratch[:0]
	for _, n := range [...]uint64{
		uint64(w.steps), uint64(w.now()), uint64(m.GetType()), m.GetFrom(), m.GetTo(), m.GetTerm(), m.GetIndex(),
	} {
		w.scratch = binary.AppendUvarint(w.scratch, n)
	}
	w.trace.Write(w.scratch)
	if *verbose {
		flag := "reject"
		if m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat {
			flag = "announces" // the rule for repeating writes
		}
		w.logf("m%d > m%d %v term %d index %d commit %d entries %d %s %t", m.GetFrom(), m.GetTo(), m.GetType(),
			m.GetTerm(), m.GetIndex(), m.GetCommit(), len(m.GetEntries()), flag, m.GetReject())
	}
}

func (w *world) logf(format string, args ...any) {
	if *verbose && !w.ended {
		fmt.Printf("%9.4f %s\n", w.now().Seconds(), fmt.Sprintf(format, args...))
	}
}

func (w *world) logger(name string) zerolog.Logger {
	if !*verbose {
		return zerolog.Nop()
	}
	return zerolog.New(os.Stdout).With().Str("member", name).Logger().Hook(
		zerolog.HookFunc(func(e *zerolog.Event, _ zerolog.Level, _ string) {
			if w.ended {
				e.Discard()
			}
		}))
}
