package admission

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"troupe/gateway/conn"
)

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
)

// fakeMemory is a capacity that a test sets. It is for one goroutine.
type fakeMemory struct {
	fixedMemory
	capacity int64
	// found is what the next Remeasure adds to the capacity.
	found      int64
	remeasured int
	// These are the arguments of the last call of Capacity.
	held, allocated int64
}

func (m *fakeMemory) Capacity(held, allocated int64) int64 {
	m.held, m.allocated = held, allocated
	return m.capacity
}

func (m *fakeMemory) Remeasure() {
	m.remeasured++
	m.capacity += m.found
	m.found = 0
}

func (*fakeMemory) AwaitCollection() {}

// world drives a core without an actor. As in production, the core sees a release only if the pool ticks.
type world struct {
	*Gateway
	memory  *fakeMemory
	core    *core
	now     time.Time
	ticked  bool
	armed   bool // the timer of the next check
	waiters map[reply]*waiter
	results map[reply]error
	evicted []eviction
	output  conn.Output
}

func newWorld(capacity int64) *world {
	memory := &fakeMemory{capacity: capacity}
	w := &world{Gateway: newGateway(Config{Memory: memory}), memory: memory, now: time.Unix(1, 0),
		waiters: make(map[reply]*waiter), results: make(map[reply]error)}
	w.core = newCore(&w.pool, &w.Limits)
	w.pool.wake = func() { w.ticked = true }
	w.uploads.nextSearch = math.MaxInt64 // uploads stall by the real clock
	return w
}

// step also does what the actor and the handlers do with its effects, except for closing connections.
func (w *world) step(m message) {
	out := w.core.step(w.now, m)
	for _, a := range out.responses {
		if _, twice := w.results[a.to]; twice {
			panic("answered twice")
		}
		w.results[a.to] = a.err
		if m := w.waiters[a.to]; m != nil && a.err == nil {
			c := Reserver{gateway: w.Gateway, session: m.reservation.session, next: m.reservation}
			c.Take(int(m.bytes))
		}
	}
	w.armed = w.armed || out.needsCheck
	w.evicted = append(w.evicted, out.evictions...)
	if out.remeasure {
		w.remeasure()
		w.step(released{})
	}
}

// settle delivers the tick, if there is one.
func (w *world) settle() {
	for w.ticked {
		w.ticked = false
		w.step(released{})
	}
}

func (w *world) open() *Session {
	s := w.Open(nil)
	w.step(opened{s})
	return s
}

func (w *world) close(s *Session) {
	s.Closed()
	w.step(closed{s})
}

// setCapacity changes the capacity, and lets the pool see that.
func (w *world) setCapacity(bytes int64) {
	w.memory.capacity = bytes
	w.pool.sampleCapacity()
	w.settle()
}

// respond reserves memory for a response, which becomes unsent as soon as it has got that.
func (w *world) respond(s *Session, kind Kind, bytes int) *waiter {
	c := Reserver{gateway: w.Gateway, kind: kind, session: s}
	m := &waiter{reply: make(reply), reservation: c.reservation(), bytes: int64(bytes)}
	if c.Try(bytes, 0) {
		c.Take(bytes)
		w.results[m.reply] = nil
		w.settle()
	} else {
		w.waiters[m.reply] = m
		w.step(m)
	}
	return m
}

// hold takes memory whether or not it fits, as the response to a write does.
func (w *world) hold(s *Session, bytes int) *waiter {
	c := Reserver{gateway: w.Gateway, kind: Response, session: s}
	m := &waiter{reservation: c.Take(bytes), bytes: int64(bytes)}
	w.settle()
	return m
}

func (w *world) release(m *waiter) {
	m.reservation.Release()
	w.settle()
}

// admits reports whether a request of so many bytes passes. It stays charged.
func admits(s *Session, bytes int64) bool {
	r := s.Reservation(Request)
	return r.Admit(bytes, bytes) == nil
}

func (w *world) granted(r reply) bool {
	err, answered := w.results[r]
	return answered && err == nil
}

func (w *world) pass(d time.Duration) {
	for range d / checkInterval {
		if w.now = w.now.Add(checkInterval); w.armed {
			w.armed = false
			m := check{}
			for s := range w.core.sessions {
				if s.Unsent() > 0 {
					m[s] = w.output
				}
			}
			w.step(m)
		}
	}
}

func TestCore_StalledClientsDelayOnlyLargeResponsesAndOnlyUntilTheyAreEvicted(t *testing.T) {
	for _, c := range []struct{ connections, streams, bytes int }{
		{6, 500, 100 * kib}, {20, 50, 256 * kib}, {200, 20, 100 * kib}, {200, 5, mib}, {10, 2, 100 * mib}, {2, 1, 2 * gib},
		{20, 5, 20 * mib},
	} {
		w := newWorld(256 * mib)
		stalled := make(map[*Session][]*waiter)
		for range c.connections {
			s := w.open()
			for range c.streams {
				stalled[s] = append(stalled[s], w.respond(s, Watch, c.bytes))
			}
		}
		if w.Stats().Waiting == 0 {
			t.Fatalf("%v: memory is not short", c)
		}
		healthy := w.open()
		for _, bytes := range []int{3 * kib, 100 * kib} {
			m := w.respond(healthy, Response, bytes)
			if !w.granted(m.reply) || !admits(healthy, 32*kib) {
				t.Fatalf("%v: a response of %d bytes waits, or a put is refused", c, bytes)
			}
			w.release(m)
		}
		large := w.respond(healthy, Watch, 6*mib)
		for !w.granted(large.reply) { // those that came earlier and hold nothing get their turn first
			w.evicted = nil
			if w.pass(stallMax + checkInterval); len(w.evicted) == 0 {
				t.Fatalf("%v: a large response waits, and nobody is evicted", c)
			}
			for _, e := range w.evicted {
				for _, m := range stalled[e.session] {
					cancelled{m}.apply(w.core, w.now)
				}
				w.close(e.session)
			}
		}
	}
}

func TestCore_SmallerResponsesDoNotStarveALargeOne(t *testing.T) {
	w := newWorld(180 * mib)
	var readers []*waiter
	for range 300 {
		readers = append(readers, w.respond(w.open(), Response, mib))
	}
	large := w.respond(w.open(), Watch, 8*mib)
	for i := 0; i < 2*len(readers) && !w.granted(large.reply); i++ {
		m := &readers[i%len(readers)]
		if w.granted((*m).reply) {
			w.release(*m)
			*m = w.respond((*m).reservation.session, Response, mib)
		}
	}
	if !w.granted(large.reply) {
		t.Error("it still waits when all others have had two turns")
	}
}

func TestCore_AFloodOfPutsIsBoundedAndShutsNobodyOut(t *testing.T) {
	w := newWorld(gib)
	flood := w.open()
	for range 2000 {
		admits(flood, mib)
	}
	if free, want := w.pool.free(), headroom(w.Used(Request), gib); free < want-mib || free > want+2*mib {
		t.Errorf("the flood leaves %d bytes, want %d", free, want)
	}
	if !admits(w.open(), 3*mib) {
		t.Error("another client's put is refused")
	}
	for _, bytes := range []int{3 * kib, 20 * mib} {
		if !w.granted(w.respond(flood, Response, bytes).reply) {
			t.Errorf("a response of %d bytes waits", bytes)
		}
	}
}

func TestCore_WhoHoldsLeastIsServedFirst(t *testing.T) {
	const size = 400 * mib // one at a time fits beside what heavy holds
	w := newWorld(gib)
	heavy := w.open()
	w.respond(heavy, Response, 200*mib)
	previous := w.respond(w.open(), Response, size)
	third, fourth := w.respond(heavy, Response, size), w.respond(heavy, Response, size-mib)
	first, second := w.respond(w.open(), Response, size+mib), w.respond(w.open(), Response, size)
	for i, next := range []*waiter{first, second, third, fourth} {
		if w.release(previous); !w.granted(next.reply) || w.Stats().Waiting != int64(3-i) {
			t.Fatalf("waiter %d was not served next: %+v", i, w.Stats())
		}
		previous = next
	}
}

func TestCore_EventsDoNotWaitBehindTheHugeListOfTheirConnection(t *testing.T) {
	w := newWorld(gib)
	w.hold(w.open(), 600*mib)
	rest := w.hold(w.open(), 400*mib)
	s := w.open()
	list, events := w.respond(s, Response, 500*mib), w.respond(s, Watch, mib)
	if w.Stats().Waiting != 2 {
		t.Fatalf("%+v", w.Stats())
	}
	if w.release(rest); !w.granted(events.reply) || w.granted(list.reply) {
		t.Errorf("granted: the events %t, the list %t", w.granted(events.reply), w.granted(list.reply))
	}
}

func TestCore_ReadsAreRefusedIfTheQueueStandsStillButWatchesNever(t *testing.T) {
	w := newWorld(gib)
	w.hold(w.local, gib)
	s := w.open()
	const reads = 5000
	for range reads {
		w.respond(s, Response, 100*mib)
	}
	watch, other := w.respond(s, Watch, 100*mib), w.respond(w.open(), Response, 100*mib)
	if w.pass(waitMax - checkInterval); w.Stats().Waiting != reads+2 {
		t.Errorf("before the deadline: %+v", w.Stats())
	}
	if w.pass(checkInterval); w.Stats().Waiting != 1 || !errors.Is(w.results[other.reply], ErrTooManyAnswers) {
		t.Errorf("after the deadline: %+v", w.Stats())
	}
	w.step(cancelled{watch})
	w.setCapacity(4 * gib)
	if w.pass(checkInterval); w.armed {
		t.Error("the timer runs though nobody waits, and memory is free")
	}
}

func TestCore_AReadWaitsAsLongAsTheQueueMoves(t *testing.T) {
	w := newWorld(gib)
	held := w.hold(w.local, 600*mib)
	first, second := w.respond(w.local, Response, 600*mib), w.respond(w.local, Response, 600*mib)
	w.pass(waitMax - checkInterval)
	if w.release(held); !w.granted(first.reply) {
		t.Fatal("the first did not get the memory")
	}
	if w.pass(waitMax - checkInterval); len(w.results) != 1 {
		t.Fatal("the second was answered although the queue has moved")
	}
	if w.pass(checkInterval); !errors.Is(w.results[second.reply], ErrTooManyAnswers) {
		t.Errorf("the second got %v", w.results[second.reply])
	}
}

func (w *world) download(stalled time.Duration) *Download {
	d := &Download{reply: make(reply)}
	if w.step(d); stalled > 0 {
		d.moved.Store(new(w.now.Add(-stalled)))
	}
	return d
}

func TestCore_TheDownloadStalledLongestLosesItsSlot(t *testing.T) {
	w := newWorld(gib)
	copying, slow := w.download(0), w.download(downloadStallMax-1)
	bad, worse := w.download(downloadStallMax), w.download(time.Hour)
	first, second, third := w.download(0), w.download(0), w.download(0)
	want := []eviction{{download: worse, stalled: time.Hour}, {download: bad, stalled: downloadStallMax}}
	if _, answered := w.results[third.reply]; !slices.Equal(w.evicted, want) || answered {
		t.Fatalf("evicted %v; the third got %v", w.evicted, w.results[third.reply])
	}
	w.step(downloadCancelled{second})
	if w.granted(first.reply) || !errors.Is(w.results[second.reply], context.Canceled) ||
		w.Limits.Snapshots.Open() != 4 {
		t.Fatal("a slot changed hands before its copy was closed")
	}
	w.step(downloadClosed{worse})
	if w.step(downloadCancelled{first}); !w.granted(first.reply) {
		t.Fatal("the successor did not get the slot")
	}
	if w.step(downloadClosed{copying}); !w.granted(third.reply) {
		t.Fatal("the third did not get the next slot")
	}
	for _, d := range []*Download{slow, bad, first, third} {
		w.step(downloadClosed{d})
	}
	if open := w.Limits.Snapshots.Open(); open != 0 || len(w.core.downloads) != 0 {
		t.Errorf("%d slots are lost", open)
	}
}

func TestCore_ADownloadThatStallsLaterLosesItsSlotToOneThatWaits(t *testing.T) {
	w := newWorld(gib)
	for range w.Limits.Downloads {
		w.download(1)
	}
	w.download(0)
	if w.pass(downloadStallMax - checkInterval); len(w.evicted) != 0 {
		t.Fatalf("evicted %v early", w.evicted)
	}
	if w.pass(time.Hour); len(w.evicted) != 1 {
		t.Errorf("evicted %v for one download", w.evicted)
	}
}

func TestCore_AReadThatTheIndexHasLeftNoSpaceForIsRefusedSoon(t *testing.T) {
	w := newWorld(gib)
	w.setCapacity(100 * mib)
	read := w.respond(w.open(), Response, 200*mib)
	if w.pass(growthWaitMax); !errors.Is(w.results[read.reply], ErrExceedsMemory) {
		t.Errorf("got %v", w.results[read.reply])
	}
}

func TestCore_AReadMayBeRetriedIfAFloodCanExplainTheLowCapacity(t *testing.T) {
	w := newWorld(gib)
	w.respond(w.open(), Response, 50*mib)
	w.setCapacity(100 * mib)
	read := w.respond(w.open(), Response, 200*mib)
	if w.pass(growthWaitMax); !errors.Is(w.results[read.reply], ErrTooManyAnswers) {
		t.Errorf("got %v", w.results[read.reply])
	}
}
