package clustersim

import (
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

// spaceRetryMax is the WAL's longest pause between two attempts to get space.
const spaceRetryMax = 5 * time.Second

var fullDiskSuite = suite{simulate: simulateFullDisk, seeds: 18, coverage: []string{
	"start on a full disk", "write refused for space", "writes resumed", spareLost.event,
}, rare: []uint64{296547073}}

func TestFullDisk(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // the model keeps all the large values
	total := fullDiskSuite.run(t)
	least := min(total["start on a full disk"], total["write refused for space"], 2*total["writes resumed"])
	if fullDiskSuite.mustCover() && least < 10 {
		t.Error("the disk was not full often enough to show anything")
	}
}

// simulateFullDisk is a crash run with large values, on a disk that counts bytes and fills up at any moment.
func simulateFullDisk(t *testing.T, seed uint64, bug mutation) *world {
	w := newCrashWorld(t, seed, bug)
	m := w.members[0]
	m.disk.SetSegmentBytes(1 << 20)
	w.crashes.fills, w.crashes.valueBytes, m.watchers = true, 100<<10, nil
	return w.play(func() {
		lostSpare := false
		for range 6 {
			m.disk.SetSpace(-1)
			if w.oneIn(2) && !w.allowsException(startNeedsSpace, !m.lastSegmentIsPreallocated()) {
				w.note("start on a full disk", m)
				m.disk.SetSpace(w.random.Int64N(100))
			}
			p := w.startAlone(crashPlan{n: w.random.IntN(1000), after: w.oneIn(2)})
			if lostSpare {
				w.clock.AfterFunc(20*time.Second, p.freeSpaceIfStartWaits)
			}
			p.work(5)
			lostSpare = lostSpare && !p.serving
			p.freeSpace()
			for range 8 {
				m.disk.SetSpace([]int64{w.random.Int64N(100), w.random.Int64N(3 << 20), -1}[w.random.IntN(3)])
				p.work(w.random.IntN(40))
			}
			if !p.dead && p.troupe.Raft.Status().LogFull {
				p.freeSpace()
			}
			hadSpare := m.hasSpare()
			p.crash(!w.oneIn(3))
			lostSpare = (lostSpare || hadSpare) && !m.hasSpare()
		}
	})
}

// lastSegmentIsPreallocated is false after a crash in the middle of a cut. A start then needs space.
func (m *member) lastSegmentIsPreallocated() bool {
	names, _ := m.disk.List(walDir) // none before the first start
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".wal") })
	return len(names) > 0 && int64(len(must(m.disk.ReadFile(walDir+"/"+slices.Max(names))))) >= m.disk.SegmentBytes()
}

// hasSpare reports whether the WAL's next segment is preallocated. It is not synced, so a power loss can take it.
func (m *member) hasSpare() bool {
	return slices.ContainsFunc([]string{"0.tmp", "1.tmp"}, func(name string) bool {
		content, _ := m.disk.ReadFile(walDir + "/" + name) // it may be missing
		return int64(len(content)) == m.disk.SegmentBytes()
	})
}

// freeSpaceIfStartWaits helps a member whose reserve lay in the lost segment. It must then serve without a restart.
func (p *process) freeSpaceIfStartWaits() {
	w := p.w
	waits := func() bool { return !p.dead && !p.serving }
	if !w.allowsException(spareLost, waits() && p.troupe != nil && p.troupe.Raft.Status().LogFull) {
		return
	}
	p.disk.SetSpace(-1)
	w.clock.AfterFunc(spaceRetryMax+w.requestTimeout()+time.Second, func() {
		if waits() {
			w.fail(liveness, "there is space, and the member does not serve%s", w.describe())
		}
	})
}

// freeSpace requires that the member soon takes writes again, by itself.
func (p *process) freeSpace() {
	w, wasFull := p.w, !p.dead && p.troupe.Raft.Status().LogFull
	p.disk.SetSpace(-1)
	resumed := w.eventually(spaceRetryMax+time.Second, func() bool {
		return p.dead || p.call("write", time.Minute, func() bool { return p.writeAlone(w.newPut()) != nil })
	})
	if !resumed {
		w.fail(liveness, "there is space, and writes are refused")
	}
	p.awaitResponses()
	if wasFull && !p.dead {
		w.note("writes resumed", p.member)
	}
}
