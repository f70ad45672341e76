package backupactor

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/objectstore/storetest"
	"troupe/proto"
)

// world runs cores and the jobs of their rounds one at a time, on a clock of its own.
type world struct {
	t     *testing.T
	store objectstore.Store
	now   time.Time
}

func newWorld(t *testing.T) *world {
	return &world{t: t, store: &storetest.Memory{}, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
}

type member struct {
	*source
	world  *world
	cfg    Config
	core   *core
	worker *worker
	seen   proto.Index
	// last is how the last round has left the member.
	last struct {
		roundResult
		joined  []chainRef
		writing bool
	}
}

func (w *world) member(h *history, id proto.MemberID) *member {
	m := &member{source: &source{history: h}, world: w}
	m.cfg = testConfig(w.t, w.store, m.source, id)
	m.restart()
	return m
}

func (m *member) restart() {
	m.core, m.seen = newCore(m.cfg.Settings), 0
	m.worker = newWorker(&m.cfg, clock{read: func() time.Time { return m.world.now }, start: m.world.now})
}

// flush runs the rounds of one interval, or those of a stop, after which the member may go on.
func (m *member) flush(final bool) {
	c := m.core
	if c.stop = notStopping; final {
		c.stop = stopping
	}
	for next, steps := message(flush{}), 0; next != nil; steps++ {
		if steps == 1000 {
			m.world.t.Fatal("the rounds never end")
		}
		next = m.step(next)
	}
	m.last.roundResult, m.last.joined, m.last.writing = c.last, c.search.joined, c.status.Writer
}

// step gives a message to the core, and returns the result of the job that follows. No maintenance gets past its first
// job.
func (m *member) step(in message) (result message) {
	f := observe(m.source, clock{read: func() time.Time { return m.world.now }, start: m.world.now},
		&keyChooser{own: newKeyring(m.cfg.Recipients)})
	if at := m.worker.position(); at.Index != m.seen {
		m.seen = at.Index
		m.core.handle(f, applied(at))
	}
	if _, first := in.(flush); first {
		m.core.handle(f, m.worker.run(m.world.t.Context(), confirm{}, nil))
	}
	for _, e := range m.core.handle(f, in) {
		switch e := e.(type) {
		case retain:
			m.Retain(e.after)
		case run:
			switch e.job.(type) {
			case confirm, saveOrigin, checkChain, checkOldChains:
			default:
				result = m.worker.run(m.world.t.Context(), e.job, nil)
			}
		}
	}
	return result
}

// intervals lets the members run for n flush intervals, with a write to the first one's cluster in each if busy.
func (w *world) intervals(n int, busy bool, members ...*member) {
	for range n {
		if w.now = w.now.Add(3 * time.Second); busy {
			members[0].commit(10)
		}
		for _, m := range members {
			m.flush(false)
		}
	}
}

// wantComplete checks that the member is in a chain that holds its cluster's history to the end.
func (m *member) wantComplete(chain string) {
	t := m.world.t
	t.Helper()
	if head := m.last.head; head == nil || head.Chain() != chain || head.Segment.Last != m.history.last() {
		t.Fatalf("member %v is not at entry %d of %s: %+v", m.cfg.Member, m.history.last(), chain, m.last)
	}
	readLog(t, m.world.store, m.last.head, m.history)
}

func TestWriter_StandbyTakesOverWithinThreeIntervals(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	a, b := w.member(h, 1), w.member(h, 2)
	w.intervals(10, true, a, b)
	if !a.last.writing || b.last.writing || b.retained != h.last()-1 {
		t.Fatalf("writing: %v, %v; the standby retains after %d of %d", a.last.writing, b.last.writing, b.retained, h.last())
	}
	died := w.now
	w.intervals(3, true, b)
	b.wantComplete("c1-0001")
	if entries := readLog(t, w.store, b.last.head, h); !entries[len(entries)-3].Time.Equal(died.Add(3 * time.Second)) {
		t.Errorf("the first entry after the writer's end has the time %v", entries[len(entries)-3].Time)
	}
	w.intervals(1, true, b, a) // a has only paused, and takes itself for the writer
	if a.wantComplete("c1-0001"); a.last.writing {
		t.Error("both write")
	}
}

func TestWriter_ChainIsListedBeforeItsFirstSegment(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	memory, b := w.store, w.member(h, 2)
	w.store = hooked{memory, func(ctx context.Context, name string, store func() error) error {
		if name == continuous.SegmentName("c1-0001", 1) {
			_ = memory.Create(ctx, "c1-0001/log/other", nil) // makes the directory appear
			b.flush(false)
		}
		return store()
	}}
	a := w.member(h, 1)
	w.intervals(3, true, a, b)
	a.wantComplete("c1-0001")
	b.wantComplete("c1-0001")
}

func TestWriter_ChainThatStaysEmptyIsPassedOver(t *testing.T) {
	w := newWorld(t)
	_ = w.store.Create(t.Context(), "c1-0001/log/other", nil)
	a := w.member(newHistory(1), 1)
	w.intervals(6, true, a)
	a.wantComplete("c1-0002")
}

func TestWriter_StopHandsOverAtOnce(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	a, b := w.member(h, 1), w.member(h, 2)
	w.intervals(2, true, a, b)
	h.commit(1)
	a.flush(true)
	a.wantComplete("c1-0001")
	w.intervals(1, true, b)
	b.wantComplete("c1-0001")
}

func TestWriter_IdleClusterNeedsAQuorumToAdvance(t *testing.T) {
	w := newWorld(t)
	a := w.member(newHistory(1), 1)
	w.intervals(41, false, a)
	if s := a.last.head.Segment; s.Number != 3 || !s.End.Time.Equal(w.now) {
		t.Fatalf("after two idle minutes: %+v", s)
	}
	a.noQuorum = true
	w.intervals(41, false, a)
	if s := a.last.head.Segment; s.Number != 3 {
		t.Fatalf("without a quorum: %+v", s)
	}
}

func TestWriter_BacklogIsCutIntoSegments(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	a := w.member(h, 1)
	w.intervals(1, false, a)
	for range 20 {
		h.commit(1 << 20)
	}
	a.restart()
	w.intervals(1, false, a)
	if a.wantComplete("c1-0001"); a.last.head.Segment.Number != 4 {
		t.Errorf("20 MiB took segments up to %d", a.last.head.Segment.Number)
	}
}

func TestWriter_GapBeginsAChainOfTheSameSeries(t *testing.T) {
	for _, restart := range []bool{false, true} {
		w, h := newWorld(t), newHistory(1)
		a := w.member(h, 1)
		w.intervals(3, true, a)
		before := a.last.head
		h.commit(1)
		h.commit(1)
		if a.purged = h.last() - 1; restart {
			a.restart()
		}
		w.intervals(6, true, a)
		a.wantComplete("c1-0002")
		first, _ := continuous.Backup{Store: w.store}.SegmentHeader(t.Context(), "c1-0002", 1)
		if first.Series != before.Series || !strings.Contains(first.Segment.Gap, "WAL") || len(a.last.joined) != 2 {
			t.Errorf("the new chain begins with %+v, %+v", first, first.Segment)
		}
	}
}

func TestWriter_MemberAfterASnapshotWaitsForOneThatHasTheEntries(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	a, b := w.member(h, 1), w.member(h, 2)
	w.intervals(3, true, a, b)
	for range 10 { // b's WAL never holds what it would have to compare
		w.intervals(1, true, a)
		b.purged = h.last()
		b.flush(false)
	}
	w.intervals(3, true, a, b)
	b.wantComplete("c1-0001")
}

func TestWriter_OtherTimelinesWithTheSameIDsGetTheirOwnSeries(t *testing.T) {
	for name, other := range map[string]func(*world, *member) *member{
		"bootstrapped again": func(w *world, _ *member) *member { return w.member(newHistory(2), 1) },
		"same indexes and terms": func(w *world, a *member) *member {
			h := newHistory(2)
			for h.last() < a.history.last() {
				h.commit(10)
			}
			return w.member(h, 1)
		},
		"copied data directory": func(w *world, a *member) *member {
			b := w.member(&history{entries: slices.Clone(a.entries), ids: 2 << 32}, 1)
			if err := b.cfg.ChainList.Write(t.Context(), formatChainList(a.last.joined)); err != nil {
				t.Fatal(err)
			}
			b.flush(false)
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			a := w.member(newHistory(1), 1)
			w.intervals(3, true, a)
			b := other(w, a)
			for i := range 12 {
				if i == 8 {
					a.restart()
					b.restart()
				}
				b.commit(10)
				w.intervals(1, true, a, b)
			}
			a.wantComplete("c1-0001")
			b.wantComplete("c1-0002")
			if a.last.head.Series == b.last.head.Series || len(b.last.joined) != 1 {
				t.Errorf("the other cluster has the chains %v, and the first %v", b.last.joined, a.last.joined)
			}
		})
	}
}

func TestWriter_StoreWithoutConditionalWritesGetsAChainPerMember(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	w.store = &storetest.Memory{Overwrites: true}
	a, b := w.member(h, 1), w.member(h, 2)
	w.intervals(3, true, a, b)
	a.wantComplete("c1-1-0001")
	b.wantComplete("c1-2-0001")
}

// Some servers refuse a second Create but let concurrent ones replace each other.
func TestWriter_BrokenLinkBeginsAnotherChain(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	a, b := w.member(h, 1), w.member(h, 2)
	w.intervals(2, true, a, b)
	w.intervals(1, true, a)
	contested := a.last.head
	replace := func(data []byte) (old []byte) {
		old, _ = w.store.Read(t.Context(), contested.Name, continuous.ObjectBytes)
		if _ = w.store.Delete(t.Context(), contested.Name); data != nil {
			_ = w.store.Create(t.Context(), contested.Name, data)
		}
		return old
	}
	first := replace(nil)
	for b.last.head.Name != contested.Name {
		w.intervals(1, true, b)
	}
	second := replace(first)
	w.intervals(1, true, a)
	replace(second) // b's request arrives last, and a has linked to the segment that it replaces
	w.intervals(3, true, b)
	if b.wantComplete("c1-0002"); b.last.head.Series != a.last.head.Series {
		t.Error("the series has changed")
	}
}

// Two members begin chains of one name in different stores. Then one's upload reaches the other's store.
func TestWriter_NobodyAddsToAMisdirectedSegment(t *testing.T) {
	for name, ahead := range map[string]int{"as the next segment": 0, "after a hole": 2} {
		t.Run(name, func(t *testing.T) {
			w, h, shared := newWorld(t), newHistory(1), &storetest.Memory{}
			own, swap := &mount{Memory: &storetest.Memory{}}, false
			w.store = hooked{own, func(_ context.Context, _ string, store func() error) error {
				if swap {
					own.Memory = shared
				}
				return store()
			}}
			a := w.member(h, 1)
			w.store = shared
			b := w.member(h, 2)
			w.intervals(3, true, b)
			for a.last.head == nil || a.last.head.Segment.Number < b.last.head.Segment.Number+uint64(ahead) {
				w.intervals(1, true, a)
			}
			want := continuous.SegmentName("c1-0001", a.last.head.Segment.Number+1)
			swap = true
			w.intervals(6, true, a)
			w.intervals(6, true, a, b)
			a.wantComplete("c1-0002")
			b.wantComplete("c1-0002")
			if head, err := (continuous.Backup{Store: shared}).Head(t.Context(), "c1-0001"); err != nil || head.Name != want {
				t.Errorf("the chain ends with %+v, want %s: %v", head, want, err)
			}
		})
	}
}

func TestWriter_StoreThatContradictsItselfIsNotHammered(t *testing.T) {
	w, contradicts := newWorld(t), true
	w.store = hooked{w.store, func(_ context.Context, _ string, store func() error) error {
		if contradicts {
			return objectstore.ErrExists
		}
		return store()
	}}
	a := w.member(newHistory(1), 1)
	w.intervals(2, true, a)
	contradicts = false
	w.intervals(1, true, a)
	contradicts = true
	if w.intervals(1, true, a); a.last.err == nil {
		t.Error("no failure is reported")
	}
	contradicts = false
	w.intervals(1, true, a)
	a.wantComplete("c1-0001")
}

func TestWriter_StandbyDoesNotWriteIntoThePrunedPast(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	a, b := w.member(h, 1), w.member(h, 2)
	w.intervals(2, true, a, b)
	w.intervals(10, true, a)
	for n := range uint64(10) {
		_ = w.store.Delete(t.Context(), continuous.SegmentName("c1-0001", n))
	}
	w.intervals(6, true, b)
	if _, err := (continuous.Backup{Store: w.store}).SegmentHeader(t.Context(), "c1-0001", 3); err == nil ||
		b.last.head.Segment.Last != h.last() {
		t.Fatalf("the standby is at %+v, and segment 3 gives %v", b.last.head.Segment, err)
	}
}

func TestWriter_FormerWriterDoesNotWriteIntoThePrunedPast(t *testing.T) {
	for _, pending := range []bool{false, true} {
		w, h, away := newWorld(t), newHistory(1), false
		w.store = hooked{w.store, func(_ context.Context, _ string, store func() error) error {
			if away {
				return errAway
			}
			return store()
		}}
		a, b := w.member(h, 1), w.member(h, 2)
		a.core.cfg.Retention = 30 * time.Second
		w.intervals(2, true, a, b)
		away = pending
		w.intervals(1, true, a)
		away = false
		next := a.last.head.Segment.Number + 1
		w.intervals(15, true, b)
		for n := range next + 2 {
			_ = w.store.Delete(t.Context(), continuous.SegmentName("c1-0001", n))
		}
		w.intervals(2, true, b, a)
		if _, err := (continuous.Backup{Store: w.store}).SegmentHeader(t.Context(), "c1-0001", next); err == nil ||
			a.last.writing || a.last.head.Segment.Last != h.last() {
			t.Errorf("pending: %t; it is at %+v, and segment %d gives %v", pending, a.last.head.Segment, next, err)
		}
	}
}

func TestWriter_OvertakenWriterStaysAStandbyWhileItLacksAQuorum(t *testing.T) {
	w, h := newWorld(t), newHistory(1)
	a, b := w.member(h, 1), w.member(h, 2)
	w.intervals(2, true, a, b)
	h.commit(10)
	a.history, a.noQuorum = &history{entries: slices.Clone(h.entries)}, true // it applies nothing more
	w.intervals(4, true, b)
	for range 3 {
		if w.intervals(1, false, a); a.last.writing {
			t.Fatal("both write")
		}
	}
}

// Members race, pause and restart, and the store fails before and after it has stored a segment.
func TestWriter_FaultsLeaveOneWholeChain(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, faulty := rand.New(rand.NewPCG(seed, 0)), true
			w, h := newWorld(t), newHistory(1)
			var members []*member
			running := map[*member]bool{}
			run := func() {
				if m := members[random.IntN(len(members))]; !running[m] {
					if running[m] = true; random.IntN(10) == 0 {
						m.restart()
					}
					w.now = w.now.Add(time.Duration(random.IntN(3000)) * time.Millisecond)
					h.commit(random.IntN(3))
					m.flush(random.IntN(20) == 0)
					running[m] = false
				}
			}
			w.store = hooked{w.store, func(_ context.Context, _ string, store func() error) error {
				if faulty {
					switch random.IntN(6) {
					case 0:
						return errAway
					case 1:
						_ = store()
						return errAway
					case 2:
						run() // another member gets in between
					}
				}
				return store()
			}}
			members = []*member{w.member(h, 1), w.member(h, 2), w.member(h, 3)}
			for range 100 {
				run()
			}
			faulty = false
			w.intervals(5, false, members...)
			for _, m := range members {
				m.wantComplete("c1-0001")
			}
		})
	}
}

func TestTimeline_StaysBoundedAndNeverDatesAnEntryEarly(t *testing.T) {
	var times applyTimes
	start := time.UnixMilli(1e12)
	times.setClock(start, 0)
	at := func(i proto.Index) time.Time { return start.Add(time.Duration(i) * time.Millisecond) }
	const last = 5 * marksMax
	for i := proto.Index(1); i <= last; i++ {
		times.add(continuous.RestorePoint{Index: i, Time: at(i)})
	}
	if n := len(times.marks); n >= marksMax || times.marks[n-1].Index != last {
		t.Fatalf("%d marks, up to %+v", n, times.marks[n-1])
	}
	for i := proto.Index(1); i <= last; i += 997 {
		if late := times.marks[countThrough(times.marks, i-1)].Time.Sub(at(i)); late < 0 || late > 16*time.Millisecond {
			t.Fatalf("entry %d is dated %v late", i, late)
		}
	}
}
