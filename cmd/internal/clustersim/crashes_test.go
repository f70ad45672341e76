package clustersim

import (
	"slices"
	"testing"
	"time"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// crashRun is the state of a run in which a single member crashes and starts again, several times.
type crashRun struct {
	// crashAt is where the running process crashes, and operations lists its disk operations so far.
	crashAt    crashPlan
	operations []string
	// failing is the sync of the running process that fails.
	failing crashPlan
	// inherited is the last index that an earlier process has applied, and acknowledged the last that a client has seen.
	inherited, acknowledged proto.Index
	// nextPause keeps pauses of the process apart, so that they do not add up to a request's timeout.
	nextPause time.Duration
	// fills is set if the disk fills up now and then.
	fills bool
	// valueBytes bounds the size of a value.
	valueBytes int
	hashes     hashes
	leases     [leaseIDs + 1]reusedLease
}

// crashPlan is a crash before or after the nth disk operation of a process, or the nth with a name. An n of 0 is none.
type crashPlan struct {
	name  string
	n     int
	after bool
}

// Disk operations that a crash at a random one would seldom hit.
var (
	createOperations = []string{
		syncOf(disk.CreateFile), "rename to segment", syncOf(disk.CreateDir), syncOf(disk.CreateParent),
		syncOf(disk.Append),
	}
	cutOperations = []string{
		"truncate segment", syncOf(disk.CutTail), syncOf(disk.CutNew), "rename to segment", syncOf(disk.CutDir),
	}
	// snapshotOperations lead from a commit of the database to the release of WAL segments.
	snapshotOperations = []string{
		syncOf(disk.Confirm), databaseWrite, databaseSync, databaseSynced,
		"create new snap", "write new snap", syncOf(disk.SnapFile), "rename to snap", syncOf(disk.SnapDir),
		"write segment", syncOf(disk.SnapRecord), "remove segment", "remove snap",
	}
)

var crashCoverage = slices.Concat(createOperations, cutOperations, snapshotOperations, []string{
	"write acknowledged", "read before serving", "watch event", "watch compacted", "lease renewed", "lease expired",
	"hash compared", "clean stop", "clock set back", "snapshot record checked",
})

var crashSuite = suite{simulate: simulateCrashes, seeds: 120, coverage: crashCoverage}

func TestCrashes(t *testing.T) { crashSuite.run(t) }

// newCrashWorld draws such small segments and snapshot intervals that a few writes go through all disk operations.
func newCrashWorld(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x51, bug)
	w.crashes, w.faulty = &crashRun{hashes: hashes{}, valueBytes: 60}, true
	w.segmentBytes, w.syncTime = 1024<<w.random.IntN(4), time.Millisecond+w.upTo(2*time.Millisecond)
	c := &w.cfg
	c.Election, c.WALCatchUpBytes = time.Second, 0
	c.MaxWALs, c.MaxSnapshots = 1+w.random.IntN(3), 1+w.random.IntN(2)
	c.SnapshotCount, c.CatchUpEntries = uint64(3+w.random.IntN(12)), 3
	c.BatchInterval, c.BatchLimit = w.upTo(100*time.Millisecond), 1+w.random.IntN(1+w.random.IntN(20))
	c.CompactionBatchLimit = 1 + w.random.IntN(4)
	w.bootstrap(1)
	w.members[0].watchers = []*watcher{
		{key: unbounded, end: unbounded, from: 1, quiet: w.oneIn(2)},
		{key: keyOf(0), from: 1, quiet: w.oneIn(2)},
		{key: keyOf(1), end: keyOf(3), from: 1, quiet: w.oneIn(2)},
	}
	return w
}

// simulateCrashes ends with a process that does not crash. Every fourth seed first runs up to that process's start, and
// interleaves its actors differently. Both recoveries from the same disk must have the same hashes.
func simulateCrashes(t *testing.T, seed uint64, bug mutation) *world {
	known := hashes{}
	if seed%4 == 0 {
		w := newCrashWorld(t, seed, bug)
		w.play(func() {
			w.crashRepeatedly()
			w.random.Uint64()
			w.recoverAndHash()
		})
		if w.failure != nil {
			return w
		}
		known = w.crashes.hashes
	}
	w := newCrashWorld(t, seed, bug)
	w.crashes.hashes = known
	return w.play(func() {
		w.crashRepeatedly()
		p := w.recoverAndHash()
		p.work(60)
		w.faulty = false
		p.awaitResponses()
		w.requireOfAll("all watches catch up", (*process).watchesCaughtUp)
		p.checkContents()
		w.crashes.hashes.compare(p, 0, time.Minute)
		if !w.eventually(20*time.Second, func() bool { return len(w.head().leases) == 0 }) {
			w.fail(liveness, "the leases %v do not expire", w.head().leases)
		}
		w.checkRecovery()
		p.checkContents()
		p.stopCleanly()
	})
}

func (w *world) crashRepeatedly() {
	starts, inPairs := 3+w.random.IntN(4), w.oneIn(4)
	for w.count["start"] < starts {
		if inPairs {
			w.killThenCutPower()
			continue
		}
		p := w.startAlone(w.drawCrash())
		p.work(50 + w.random.IntN(150))
		if w.oneIn(6) {
			p.stopCleanly()
		} else {
			p.crash(!w.oneIn(3))
		}
	}
}

// killThenCutPower runs two processes. The first is killed, and leaves names and bytes that are visible but not
// durable. A power loss soon after the next start shows whether that start has relied on them.
func (w *world) killThenCutPower() {
	plan := crashPlan{"rename to segment", 1 + w.random.IntN(3), true}
	if w.count["start"] == 0 {
		plan.n = 1 // the first segment
	}
	p := w.startAlone(plan)
	p.work(50 + w.random.IntN(100))
	p.crash(false)
	p = w.startAlone(crashPlan{})
	p.work(w.random.IntN(20))
	p.crash(true)
}

func (w *world) drawCrash() crashPlan {
	among := func(most int, names ...string) crashPlan {
		return crashPlan{names[w.random.IntN(len(names))], 1 + w.random.IntN(most), w.oneIn(2)}
	}
	first, n := w.count["start"] == 0, w.random.IntN(10)
	switch {
	case first && n < 2:
		return among(1, createOperations...)
	case first && n < 4: // the WAL exists, and has no entry
		return crashPlan{syncOf(disk.Append), 1, false}
	case n == 0:
		return among(20, "")
	case n < 3:
		return among(300, "")
	case n < 5:
		return among(4, snapshotOperations...)
	case n < 7:
		return among(3, cutOperations...)
	case n < 8:
		return crashPlan{"remove segment", 1 + w.random.IntN(4), true}
	}
	return crashPlan{}
}

// startAlone starts the member. Now and then its clock is set back, also to the very time of its previous start.
func (w *world) startAlone(plan crashPlan) *process {
	r, m := w.crashes, w.members[0]
	r.crashAt, r.operations, r.inherited = plan, nil, proto.Index(len(w.log)-1)
	if m.process != nil && w.oneIn(3) {
		w.note("clock set back", m)
		m.clockBehind += []time.Duration{w.upTo(time.Minute), w.now() - m.process.startedAt}[w.random.IntN(2)]
	}
	w.start(m)
	return m.process
}

// recoverAndHash starts the member without clients, and hashes what it has recovered.
func (w *world) recoverAndHash() *process {
	p := w.startAlone(crashPlan{})
	w.require("the member serves", func() bool { return p.serving })
	recovered := w.head()
	for revision := recovered.revision; revision >= max(recovered.compacted, 1); revision -= 3 {
		w.crashes.hashes.compare(p, proto.Revision(revision), time.Minute)
	}
	return p
}

// crash kills the process unless it has ended, and checks what is left on the disk.
func (p *process) crash(powerLoss bool) {
	p.exit(false, forever)
	if powerLoss {
		p.losePower()
	}
	if err := p.checkFiles(); err != nil {
		p.w.fail(filesAgree, "%v", err)
		p.w.suspend()
	}
}

// stopCleanly sends SIGTERM. Unless the planned crash comes first, the database must then hold all that was applied.
func (p *process) stopCleanly() {
	w, stops := p.w, p.w.count["clean stop"]
	w.spawn(p, p.stop)
	w.require("the member stops", func() bool { return p.dead })
	p.crash(w.oneIn(2))
	if w.count["clean stop"] > stops && p.databaseIndex() != p.troupe.Store.State().Applied {
		w.fail(filesAgree, "a clean stop has saved index %d of %d", p.databaseIndex(), p.troupe.Store.State().Applied)
	}
}

// diskOperation runs a change of the disk. It does not return if the planned crash is due.
func (p *process) diskOperation(name string, change func() error) error {
	r := p.w.crashes
	if r == nil || p.dead {
		return change()
	}
	p.w.note(name, p.member)
	r.operations = append(r.operations, name)
	if r.crashAt.name != "" && r.crashAt.name != name {
		return change()
	}
	r.crashAt.n--
	if r.crashAt.n != 0 {
		return change()
	}
	if r.crashAt.after {
		_ = change() // nobody is left to see an error
	}
	p.exit(false, forever)
	p.w.suspend()
	return nil
}
