package clustersim

import (
	"bytes"
	"syscall"
	"testing"

	"troupe/raftactor/disk"
)

const notRewritten mutation = "a start syncs what it has read without writing it again"

// failingSyncs are the syncs that a single member makes, those of the last segment most often.
var failingSyncs = []string{
	syncOf(disk.Append), syncOf(disk.Append), syncOf(disk.Confirm), syncOf(disk.SnapRecord), syncOf(disk.Open),
	syncOf(disk.CutTail), syncOf(disk.CutNew), syncOf(disk.CutDir), syncOf(disk.SnapFile), syncOf(disk.SnapDir),
	syncOf(disk.OpenDir), syncOf(disk.CreateFile), syncOf(disk.CreateDir), databaseSync,
}

var failedSyncSuite = suite{simulate: simulateFailedSyncs, seeds: 90, coverage: []string{
	"failed " + syncOf(disk.Append), "failed " + syncOf(disk.Confirm), "failed " + syncOf(disk.SnapRecord),
	"failed " + syncOf(disk.Open), "failed " + syncOf(disk.CutTail), "failed " + syncOf(disk.CutNew),
	"failed " + syncOf(disk.SnapFile), "failed " + databaseSync, "exit after a failed sync",
}}

func TestFailedSyncs(t *testing.T) { failedSyncSuite.run(t) }

// simulateFailedSyncs lets a sync fail in one or two processes in a row. The next one works for a moment, and loses
// power. That shows whether it has relied on pages that no sync will ever write.
func simulateFailedSyncs(t *testing.T, seed uint64, bug mutation) *world {
	w := newCrashWorld(t, seed, bug)
	return w.play(func() {
		for range 3 {
			for range 1 + w.random.IntN(2) {
				name := failingSyncs[w.random.IntN(len(failingSyncs))]
				w.crashes.failing = crashPlan{name: name, n: 1 + w.random.IntN(1+w.random.IntN(6))}
				p := w.startAlone(crashPlan{})
				p.work(30 + w.random.IntN(50))
				p.crash(false)
			}
			w.crashes.failing = crashPlan{}
			p := w.startAlone(crashPlan{})
			p.work(w.random.IntN(20))
			p.crash(true)
		}
		p := w.recoverAndHash()
		p.checkContents()
		p.stopCleanly()
	})
}

// failsSync reports whether this sync is the one that is planned to fail.
func (p *process) failsSync(name string) bool {
	r := p.w.crashes
	if r == nil || r.failing.name != name {
		return false
	}
	r.failing.n--
	if r.failing.n != 0 {
		return false
	}
	p.w.note("failed "+name, p.member)
	p.syncFailed = true
	return true
}

// planSyncFailure makes the disk fail the sync that follows, if that is due.
func (p *process) planSyncFailure(point disk.Point) {
	if p.failsSync(syncOf(point)) {
		p.disk.FailSync(point, p.disk.Syncs(point)+1)
	}
}

// databaseSyncError leaves a commit readable, but not durable.
func (p *process) databaseSyncError() error {
	if p.failsSync(databaseSync) {
		return syscall.EIO
	}
	return nil
}

// exitsForFailedSync ends a process that gives up after a failed sync, and reports whether there was one.
func (p *process) exitsForFailedSync() bool {
	if p.syncFailed {
		p.w.note("exit after a failed sync", p.member)
		p.exit(false, forever)
	}
	return p.syncFailed
}

// skipsRewrite is the mutation notRewritten: a write that changes no byte does not happen.
func (f slowFile) skipsRewrite(data []byte, offset int64) bool {
	if f.p.w.bug != notRewritten {
		return false
	}
	present := make([]byte, len(data))
	n, _ := f.ReadAt(present, offset) // a short read differs
	return bytes.Equal(present[:n], data)
}
