package admission

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"troupe/gateway/internal/conn"
)

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
)

// world drives a core without an actor. As in production, the core sees a release only if the budget ticks.
type world struct {
	*Gateway
	core    *core
	now     time.Time
	ticked  bool
	armed   bool // the timer of the next check
	answers map[reply]error
	evicted []eviction
	output  conn.Output
}

func newWorld() *world {
	w := &world{Gateway: newGateway(Config{Bytes: gib, ClientBytes: gib / 2}), now: time.Unix(1, 0),
		answers: make(map[reply]error)}
	w.core = newCore(&w.budget, &w.Limits)
	w.budget.wake = func() { w.ticked = true }
	return w
}

func (w *world) step(m message) {
	out := w.core.step(w.now, m)
	for _, a := range out.answers {
		if _, twice := w.answers[a.to]; twice {
			panic("answered twice")
		}
		w.answers[a.to] = a.err
	}
	w.armed = w.armed || out.needsCheck
	w.evicted = append(w.evicted, out.evictions...)
}

func (w *world) open() *Session {
	s := w.newSession(nil)
	w.step(opened{s})
	return s
}

// respond reserves memory for a response, which becomes unsent if it need not wait.
func (w *world) respond(s *Session, kind Kind, bytes int) *waiter {
	c := Reserver{gateway: w.Gateway, kind: kind, session: s, weight: 1}
	fits := c.Try(bytes)
	m := &waiter{reply: make(reply), reservation: c.next, bytes: int64(bytes)}
	if fits {
		c.Take(bytes)
		w.answers[m.reply] = nil
	} else {
		w.step(m)
	}
	return m
}

func (w *world) release(m *waiter) {
	if m.reservation.Release(); w.ticked {
		w.ticked = false
		w.step(released{})
	}
}

func (w *world) granted(r reply) bool {
	err, answered := w.answers[r]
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

func TestCore_StalledClientsDoNotDelayAHealthyOne(t *testing.T) {
	for _, c := range []struct{ connections, streams, bytes int }{
		{6, 1500, 100 * kib}, {20, 200, 256 * kib}, {200, 20, 100 * kib}, {200, 5, mib}, {40, 2, 100 * mib}, {2, 1, 2 * gib},
		{200, 5, 20 * mib},
	} {
		w := newWorld()
		for range c.connections {
			s := w.open()
			for range c.streams {
				w.respond(s, Watch, c.bytes)
			}
		}
		if w.Stats().Waiting == 0 {
			t.Fatalf("%v: memory is not short", c)
		}
		healthy := w.open()
		for _, bytes := range []int{3 * kib, 100 * kib, 2 * mib, 6 * mib} {
			first, second := w.respond(healthy, Response, bytes), w.respond(healthy, Watch, bytes)
			put := healthy.Reservation(Request)
			if !w.granted(first.reply) || !put.Admit(64*kib) {
				t.Fatalf("%v: a response of %d bytes waits, or a put is refused", c, bytes)
			}
			if w.release(first); !w.granted(second.reply) {
				t.Fatalf("%v: the next response of %d bytes waits", c, bytes)
			}
			w.release(second)
		}
	}
}

func TestCore_AFloodOfPutsIsBoundedAndShutsNobodyOut(t *testing.T) {
	w := newWorld()
	flood := w.open()
	for range 1000 {
		put := flood.Reservation(Request)
		put.Admit(mib)
	}
	if used := w.Used(Request); used != 128*mib {
		t.Errorf("the flood holds %d bytes", used)
	}
	if other := w.open().Reservation(Request); !other.Admit(64*kib) || other.Admit(mib) {
		t.Error("another client must get its allowance, and no more")
	}
	for _, bytes := range []int{2 * gib, 3 * kib} {
		if !w.granted(w.respond(flood, Response, bytes).reply) {
			t.Errorf("a response of %d bytes waits", bytes)
		}
	}
}

func TestCore_StreamsAndJSONBodiesDoNotTakeTheMemoryOfOtherRequests(t *testing.T) {
	for _, held := range []Kind{Request, Control, JSONBody} {
		w := newWorld()
		if hoard := w.open().Reservation(held); !hoard.Admit(gib) {
			t.Fatalf("%s: an empty share refuses", kindNames[held])
		}
		for _, kind := range []Kind{Request, Control, JSONBody} {
			if r := w.open().Reservation(kind); r.Admit(mib) != (kind != held) {
				t.Errorf("%s beside a full share of %s: admitted is %t", kindNames[kind], kindNames[held], kind == held)
			}
		}
	}
}

func TestCore_TheSharesAddUpToTheBudget(t *testing.T) {
	var sum int64
	for _, share := range newWorld().Shares() {
		sum += share.Bound
	}
	if sum != gib {
		t.Errorf("the shares have %d bytes", sum)
	}
}

func TestCore_WhoHoldsLeastIsServedFirstWhateverTheSize(t *testing.T) {
	w := newWorld()
	heavy := w.open()
	w.respond(heavy, Response, 172*mib)
	previous := w.respond(w.open(), Response, 100*mib)
	third, fourth := w.respond(heavy, Response, 100*mib), w.respond(heavy, Response, 40*mib)
	first, second := w.respond(w.open(), Response, 2*gib), w.respond(w.open(), Response, 100*mib)
	growing := w.respond(w.open(), Response, mib)
	for i, next := range []*waiter{first, second, third, fourth} {
		if previous.reservation.Release(); growing.reservation.grow(40*mib, false) {
			t.Fatal("a growing response passed the queue")
		}
		if w.release(previous); !w.granted(next.reply) || w.Stats().Waiting != int64(3-i) {
			t.Fatalf("waiter %d was not served next: %+v", i, w.Stats())
		}
		previous = next
	}
}

func TestCore_ReadsAreRefusedIfTheQueueStandsStillButWatchesNever(t *testing.T) {
	w := newWorld()
	w.respond(w.local, Response, gib)
	s := w.open()
	const reads = 5000
	for range reads {
		w.respond(s, Response, gib)
	}
	watch, other := w.respond(s, Watch, gib), w.respond(w.open(), Response, gib)
	if w.pass(waitMax - checkInterval); w.Stats().Waiting != reads+2 {
		t.Errorf("before the deadline: %+v", w.Stats())
	}
	w.core.granted[responses] = w.now // progress of another queue does not count
	if w.pass(checkInterval); w.Stats().Waiting != 1 || !errors.Is(w.answers[other.reply], ErrTooManyAnswers) {
		t.Errorf("after the deadline: %+v", w.Stats())
	}
	w.step(cancelled{watch})
	if w.pass(checkInterval); w.armed {
		t.Error("the timer runs though nobody waits")
	}
}

func TestCore_Eviction(t *testing.T) {
	type action func(w *world, unread *Reservation)
	nothing := func(*world, *Reservation) {}
	another := func(w *world, _ *Reservation) { w.respond(w.open(), Watch, gib) }
	for name, c := range map[string]struct {
		once, always action
		after        time.Duration // 0: never
	}{
		"nobody waits":  {nothing, nothing, 0},
		"another waits": {another, nothing, stallMax},
		"another waits between checks": {nothing, func(w *world, _ *Reservation) {
			w.step(cancelled{w.respond(w.open(), Watch, gib)})
		}, stallMax},
		"another share is short": {func(w *world, _ *Reservation) {
			for range 300 {
				w.respond(w.local, Watch, mib)
			}
		}, nothing, 0},
		"only itself waits": {func(w *world, r *Reservation) { w.respond(r.session, Watch, gib) }, nothing, stuckMax},
		"reads slowly":      {another, func(_ *world, r *Reservation) { r.Progress() }, 0},
		"is frozen": {another, func(w *world, _ *Reservation) { w.output = conn.Output{Delivered: mib, Queued: mib} },
			stallMax},
		"reads many streams over a slow link": {another, func(w *world, _ *Reservation) {
			w.output = conn.Output{Delivered: w.output.Delivered + readStep/2, Queued: backlogMin}
		}, 0},
		"reads small responses": {another, func(w *world, _ *Reservation) { w.output.Delivered += readStep }, stuckMax},
		"goes on writing": {nothing, func(w *world, r *Reservation) {
			c := Reserver{gateway: w.Gateway, kind: Response, session: r.session, weight: 1}
			c.Take(gib).Progress() // the window of a new stream takes the first bytes
			w.release(&waiter{})   // delivers the tick
		}, stallMax},
		"reads other streams": {another, func(w *world, r *Reservation) {
			w.output = conn.Output{Delivered: w.output.Delivered + mib, Queued: mib - w.output.Queued} // in bursts
			w.release(w.respond(r.session, Watch, 3*kib))
		}, stuckMax},
		"waits for the server": {another, func(_ *world, r *Reservation) { delete(r.session.unsent, r) }, 0},
	} {
		w := newWorld()
		unread := w.respond(w.open(), Response, gib).reservation
		c.once(w, unread)
		var after time.Duration
		for passed := time.Duration(0); passed < 3*stuckMax; passed += checkInterval {
			c.always(w, unread)
			if w.pass(checkInterval); after == 0 && len(w.evicted) > 0 {
				after = passed
			}
		}
		if after != c.after || after > 0 && (len(w.evicted) != 1 || w.evicted[0].session != unread.session) {
			t.Errorf("%s: %d evicted after %v, want after %v", name, len(w.evicted), after, c.after)
		}
	}
}

func TestCore_UsageIsBoundedAndEverybodyIsAnswered(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		session := rapid.SampledFrom([]*Session{w.open(), w.open(), w.open()})
		size := rapid.SampledFrom([]int{2 * kib, 100 * kib, 4 * mib, 100 * mib})
		all := []*waiter{w.respond(w.local, Watch, mib)}
		t.Repeat(map[string]func(*rapid.T){
			"respond": func(t *rapid.T) {
				s, bytes := session.Draw(t, "session"), size.Draw(t, "size")
				for range rapid.IntRange(1, 70).Draw(t, "times") {
					all = append(all, w.respond(s, Response, bytes))
				}
			},
			"release": func(t *rapid.T) { w.release(rapid.SampledFrom(all).Draw(t, "waiter")) },
			"cancel":  func(t *rapid.T) { w.step(cancelled{rapid.SampledFrom(all).Draw(t, "waiter")}) },
			"close":   func(t *rapid.T) { session.Draw(t, "session").Closed(); w.step(released{}) },
			"": func(t *rapid.T) {
				var sums [shares]int64
				for _, m := range all {
					sums[m.reservation.share] += m.reservation.bytes
				}
				for of, excess := range [shares]int64{responses: 4 * mib, bulk: 100 * mib} {
					used, bound, queued := w.budget.used[of].Load(), w.budget.max[of], w.budget.queued[of].Load()
					if used != sums[of] || used > bound+excess || queued > 0 && used < bound {
						t.Fatalf("share %d: %d of %d used, %d reserved, %d queued", of, used, bound, sums[of], queued)
					}
				}
			},
		})
		for range all {
			if i := slices.IndexFunc(all, func(m *waiter) bool { return m.reservation.bytes > 0 }); i >= 0 {
				w.release(all[i])
			}
		}
		if n := w.Stats(); n.ResponseBytes != 0 || n.Waiting != 0 || len(w.answers) != len(all) {
			t.Fatalf("%+v; %d of %d answered", n, len(w.answers), len(all))
		}
	})
}

func (w *world) download(stalled time.Duration) *Download {
	d := &Download{reply: make(reply)}
	if w.step(d); stalled > 0 {
		d.moved.Store(new(w.now.Add(-stalled)))
	}
	return d
}

func TestCore_TheDownloadStalledLongestLosesItsSlot(t *testing.T) {
	w := newWorld()
	copying, slow := w.download(0), w.download(downloadStallMax-1)
	bad, worse := w.download(downloadStallMax), w.download(time.Hour)
	first, second, third := w.download(0), w.download(0), w.download(0)
	want := []eviction{{download: worse, stalled: time.Hour}, {download: bad, stalled: downloadStallMax}}
	if _, answered := w.answers[third.reply]; !slices.Equal(w.evicted, want) || answered {
		t.Fatalf("evicted %v; the third got %v", w.evicted, w.answers[third.reply])
	}
	w.step(downloadCancelled{second})
	if w.granted(first.reply) || !errors.Is(w.answers[second.reply], context.Canceled) || w.Limits.Snapshots.Open() != 4 {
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
	w := newWorld()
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

func TestCore_ARequestIsRefusedOnlyIfItsQueueStandsStill(t *testing.T) {
	w := newWorld()
	hoard := w.open().Reservation(Request)
	hoard.Admit(gib)
	queue := func() *waiter {
		r := w.open().Reservation(Request)
		if err := r.Buffer(gib / 4); err != nil {
			t.Fatal(err)
		}
		m := &waiter{reply: make(reply), reservation: &r, bytes: gib / 4}
		w.step(m)
		return m
	}
	first, second := queue(), queue()
	if third := w.open().Reservation(Request); !errors.Is(third.Buffer(mib), ErrTooManyCalls) {
		t.Error("more than half the budget is queued")
	}
	w.pass(waitMax - checkInterval)
	if w.release(&waiter{reservation: &hoard}); !w.granted(first.reply) {
		t.Fatal("the first did not get the memory")
	}
	if w.pass(waitMax - checkInterval); len(w.answers) != 1 {
		t.Fatal("the second was answered although the queue has moved")
	}
	if w.pass(checkInterval); !errors.Is(w.answers[second.reply], ErrTooManyCalls) {
		t.Errorf("the second got %v", w.answers[second.reply])
	}
	if second.reservation.Release(); w.budget.queuedBytes.Load() != 0 {
		t.Errorf("%d bytes stay queued", w.budget.queuedBytes.Load())
	}
}
