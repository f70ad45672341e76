package fair

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"troupe/actors"
)

const timeout = time.Minute

// start returns gates whose store is idle while the result says so.
func start(t *testing.T) (*Gates, *atomic.Bool) {
	idle := new(atomic.Bool)
	g, err := Start(actors.NewSystem(actors.Config{Name: t.Name()}), Config{Applying: func() bool { return !idle.Load() }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Stop(context.Background()) })
	return g, idle
}

func caller(name string) Caller { return Caller{Client: name, Connection: new(Connection)} }

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(timeout); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// queueUp starts n calls that must wait at a gate. Each sends its pass once it has one.
func queueUp(t *testing.T, at *gate, n int, call func() (Pass, error)) <-chan Pass {
	t.Helper()
	passes, before := make(chan Pass, n), at.ref.Depth(actors.Normal)
	for range n {
		go func() {
			if p, err := call(); err == nil {
				passes <- p
			}
		}()
	}
	await(t, "the calls are queued", func() bool { return at.ref.Depth(actors.Normal) == before+n })
	return passes
}

// fill takes a gate's whole capacity without waiting.
func fill(t *testing.T, at *gate, call func() (Pass, error)) (passes []Pass) {
	t.Helper()
	for !at.full(at.used.Load()) {
		p, err := call()
		if err != nil || p.Waited != 0 {
			t.Fatalf("with capacity left: waited %v, %v", p.Waited, err)
		}
		passes = append(passes, p)
	}
	return passes
}

func TestScan_AModestClientGoesBeforeAGreedyOnesQueue(t *testing.T) {
	g, _ := start(t)
	greedy, modest := caller("greedy"), caller("modest")
	scan := func() (Pass, error) { return g.Scan(t.Context(), greedy) }
	running := fill(t, &g.scans, scan)
	if len(running) < scansMin || len(running) > scansMax {
		t.Errorf("%d scans at once", len(running))
	}
	queued := queueUp(t, &g.scans, 50, scan)
	running[0].Leave(50_000, 0)
	next := <-queued
	if p, err := g.Scan(t.Context(), caller("third")); err != nil || p.Waited != 0 {
		t.Fatalf("one client holds every slot: %v, %v", p.Waited, err)
	}
	late := queueUp(t, &g.scans, 1, func() (Pass, error) { return g.Scan(t.Context(), modest) })
	if p, err := g.Read(t.Context(), greedy, false); err != nil || p.Waited != 0 {
		t.Errorf("a get waits for scans: %v, %v", p.Waited, err)
	}
	next.Leave(50_000, 0)
	select {
	case p := <-late:
		if p.Waited == 0 {
			t.Error("its wait is not reported")
		}
	case <-queued:
		t.Error("the greedy client went first")
	}
}

func TestWrite_IsChargedForTheKeysThatItScans(t *testing.T) {
	g, _ := start(t)
	who := caller("locks")
	txn := func() (Pass, error) { return g.Write(t.Context(), who, 1, 100, true, timeout) }
	for _, c := range []struct {
		keys        int64
		least, most int
	}{{50_000, 1, 4}, {1, 1, 1}} {
		passes := fill(t, &g.writes, txn)
		if len(passes) < c.least || len(passes) > c.most {
			t.Errorf("%d transactions pass, want %d to %d", len(passes), c.least, c.most)
		}
		for _, p := range passes {
			p.Leave(c.keys, 0)
		}
	}
	for range 50 {
		p, _ := txn()
		p.Leave(1, 0)
	}
	if n := len(fill(t, &g.writes, txn)); n < 50 {
		t.Errorf("only %d pass once they are cheap", n)
	}
}

func TestWrite_EmptyRangesLowerTheEstimateAndFailuresDoNot(t *testing.T) {
	g, _ := start(t)
	who := caller("cleaner")
	remove := func() (Pass, error) { return g.Write(t.Context(), who, 1, 100, true, timeout) }
	first, _ := remove()
	first.Leave(1_000_000, 0)
	for range 100 {
		p, _ := remove()
		p.Fail()
	}
	passes := fill(t, &g.writes, remove)
	if len(passes) != 1 {
		t.Fatalf("%d pass after failures", len(passes))
	}
	passes[0].Fail()
	for range 100 {
		p, _ := remove()
		p.Leave(0, 0)
	}
	if n := len(fill(t, &g.writes, remove)); n < 50 {
		t.Errorf("only %d pass once they find nothing", n)
	}
}

// On a slow link nothing is answered for a long time, and the member is idle.
func TestWrite_TheWindowOpensWhileWritesWaitForTheirCommit(t *testing.T) {
	g, idle := start(t)
	who := caller("far")
	put := func() (Pass, error) { return g.Write(t.Context(), who, 1, 256, false, timeout) }
	fill(t, &g.writes, put)
	queued := queueUp(t, &g.writes, 3000, put)
	idle.Store(true)
	await(t, "all have passed", func() bool { return len(queued) == 3000 })
}

func TestWrite_LargeOnesWaitForEachOtherAlsoWhenTheMemberIsIdle(t *testing.T) {
	g, idle := start(t)
	idle.Store(true)
	who := caller("bulk")
	huge, err := g.Write(t.Context(), who, 1, 2*uploadsCapacity, false, timeout)
	if err != nil {
		t.Fatalf("a write larger than the capacity: %v", err)
	}
	if _, err := g.Write(t.Context(), who, 1, uploadBytesMin, false, timeout); err != nil {
		t.Errorf("a small write behind it: %v", err)
	}
	_, err = g.Write(t.Context(), who, 1, uploadBytesMin+1, false, time.Millisecond)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a large write behind it: %v", err)
	}
	left := errors.New("the caller has left")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(left)
	if _, err := g.Write(ctx, who, 1, uploadsCapacity, false, timeout); !errors.Is(err, left) {
		t.Errorf("a cancelled write: %v", err)
	}
	huge.Leave(0, 0)
	if _, err := g.Write(t.Context(), who, 1, uploadsCapacity, false, timeout); err != nil {
		t.Errorf("after the first was answered: %v", err)
	}
}

func TestWindow_FollowsTheDelay(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ age, afterCommit, want time.Duration }{
		"an idle member":               {ms / 2, ms / 20, applyBacklog},
		"a slow link":                  {25 * ms, ms / 20, 50 * ms},
		"a slow link and a busy store": {25 * ms, 10 * ms, 5 * applyBacklog},
		"costly transactions":          {25 * ms, 50 * ms, applyBacklog},
		"lost writes":                  {5 * time.Second, ms, 10 * time.Second},
	} {
		var w window
		const at = 200 * 365 * 24 * time.Hour // the sum of two overflows
		w.enter(at - 2*c.age)
		w.enter(at)
		w.applyDelay.note(int64(c.afterCommit))
		if got := time.Duration(w.size(at)); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
		w.leave(at - 2*c.age)
		w.leave(at)
		if got := time.Duration(w.size(at + time.Hour)); got != applyBacklog {
			t.Errorf("%s: %v once it is empty", name, got)
		}
	}
}

func TestGates_LoseNoCapacityAndNoWakeUp(t *testing.T) {
	g, _ := start(t)
	var wg sync.WaitGroup
	for i := range uint64(40) {
		wg.Go(func() {
			random, who := rand.New(rand.NewPCG(i, 1)), caller(string(rune('a'+i%3)))
			defer who.Connection.Close()
			for range 300 {
				wait := []time.Duration{timeout, time.Duration(random.IntN(200)) * time.Microsecond}[random.IntN(2)]
				ctx, cancel := context.WithTimeout(t.Context(), wait)
				p, err := []func() (Pass, error){
					func() (Pass, error) { return g.Write(ctx, who, 1, random.IntN(3<<20), false, timeout) },
					func() (Pass, error) { return g.Read(ctx, who, true) },
					func() (Pass, error) { return g.Scan(ctx, who) },
				}[random.IntN(3)]()
				if cancel(); err == nil {
					p.Leave(random.Int64N(50_000), 0)
				} else if wait == timeout {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	for _, one := range g.all() {
		await(t, one.name+" is free", func() bool {
			return one.used.Load() == 0 && one.passed.Load() == 0 && one.waiting.Load() == 0
		})
	}
	if g.window.writes != 0 || g.window.entered != 0 || g.reservedScan.used.Load() != 0 {
		t.Error("the window or the reserved slot is not empty")
	}
	if len(g.clients.byName) != 0 {
		t.Errorf("accounts are left: %v", g.clients.byName)
	}
}

func TestStop_LeavesNoCallWaiting(t *testing.T) {
	g, _ := start(t)
	who := caller("a")
	scan := func() (Pass, error) { return g.Scan(t.Context(), who) }
	fill(t, &g.scans, scan)
	queued := queueUp(t, &g.scans, 1, scan)
	if err := g.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-queued
	if _, err := scan(); !errors.Is(err, actors.ErrStopped) {
		t.Error(err)
	}
}

func TestWrite_EachOperationOfATransactionFillsTheWindow(t *testing.T) {
	g, _ := start(t)
	who := caller("flood")
	passes := fill(t, &g.writes, func() (Pass, error) { return g.Write(t.Context(), who, 128, 2000, false, timeout) })
	if len(passes) > 10 {
		t.Errorf("%d transactions of 128 puts pass at once", len(passes))
	}
}
