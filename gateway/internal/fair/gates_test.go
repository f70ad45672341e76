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

const patience = time.Minute

// start returns gates whose member is idle while the result says so.
func start(t *testing.T) (*Gates, *atomic.Bool) {
	g, err := Start(actors.NewSystem(actors.Config{Name: t.Name()}), Config{})
	if err != nil {
		t.Fatal(err)
	}
	idle := new(atomic.Bool)
	g.writes.idle, g.writes.company = idle.Load, nil
	t.Cleanup(func() { _ = g.Stop(context.Background()) })
	return g, idle
}

func caller(name string) Caller { return Caller{Client: name, Connection: new(Connection)} }

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(time.Millisecond) {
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
	for at.used.Load() < at.capacity {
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
	txn := func() (Pass, error) { return g.Write(t.Context(), who, 100, true, patience) }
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
	remove := func() (Pass, error) { return g.Write(t.Context(), who, 100, true, patience) }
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
func TestWrite_PassesBeyondTheCapacityWhileTheMemberIsIdle(t *testing.T) {
	g, idle := start(t)
	who := caller("far")
	put := func() (Pass, error) { return g.Write(t.Context(), who, 256, false, patience) }
	fill(t, &g.writes, put)
	queued := queueUp(t, &g.writes, 3000, put)
	idle.Store(true)
	await(t, "all have passed", func() bool { return len(queued) == 3000 })
}

func TestWrite_LargeOnesWaitForEachOtherAlsoWhenTheMemberIsIdle(t *testing.T) {
	g, idle := start(t)
	idle.Store(true)
	who := caller("bulk")
	huge, err := g.Write(t.Context(), who, 2*uploadsCapacity, false, patience)
	if err != nil {
		t.Fatalf("a write larger than the capacity: %v", err)
	}
	if _, err := g.Write(t.Context(), who, uploadBytesMin, false, patience); err != nil {
		t.Errorf("a small write behind it: %v", err)
	}
	_, err = g.Write(t.Context(), who, uploadBytesMin+1, false, time.Millisecond)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a large write behind it: %v", err)
	}
	left := errors.New("the caller has left")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(left)
	if _, err := g.Write(ctx, who, uploadsCapacity, false, patience); !errors.Is(err, left) {
		t.Errorf("a cancelled write: %v", err)
	}
	huge.Leave(0, 0)
	if _, err := g.Write(t.Context(), who, uploadsCapacity, false, patience); err != nil {
		t.Errorf("after the first was answered: %v", err)
	}
}

func TestWrite_LightConnectionsOfALoneClientDoNotWait(t *testing.T) {
	g, _ := start(t)
	g.writes.company, g.company.switched[0] = &g.company, time.Now().Add(time.Hour) // other connections keep calling
	put := func(who Caller) (Pass, error) { return g.Write(t.Context(), who, 256, false, time.Millisecond) }
	heavy := caller("lone")
	fill(t, &g.writes, func() (Pass, error) { return put(heavy) })
	passed := 0
	for ; passed < 1000; passed++ {
		if _, err := put(heavy); err != nil {
			break
		}
	}
	if passed == 0 || passed > 100 {
		t.Errorf("%d calls of one connection pass a full gate", passed)
	}
	light := caller("lone")
	for range 1000 {
		p, err := put(light)
		if err != nil {
			t.Fatal(err)
		}
		p.Leave(0, 0)
	}
}

func TestCompany_DecidesTheAllowance(t *testing.T) {
	var entries uint64
	c := company{othersEntries: func() uint64 { return entries }}
	for _, step := range []struct {
		fifths   time.Duration
		client   string
		switches int
		entries  uint64
		want     int64
	}{
		{0, "a", 1, 7, loneConnectionAllowance}, // one connection has followed another, and the entries may be old
		{1, "b", 0, 7, 0}, {2, "a", 0, 7, 0}, {6, "a", 0, 7, 0}, {7, "a", 0, 7, loneConnectionAllowance},
		{8, "a", 2, 7, loneClientAllowance}, {14, "a", 0, 7, loneConnectionAllowance},
		{15, "a", 0, 8, loneClientAllowance}, {20, "a", 0, 8, loneConnectionAllowance},
	} {
		now := time.Unix(0, 0).Add(step.fifths * loneAfter / 5)
		for range step.switches {
			c.switchTo(new(Connection), now)
		}
		entries = step.entries
		if got := c.allowance(step.client, now); got != step.want {
			t.Errorf("%+v: got %d", step, got)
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
				wait := []time.Duration{patience, time.Duration(random.IntN(200)) * time.Microsecond}[random.IntN(2)]
				ctx, cancel := context.WithTimeout(t.Context(), wait)
				p, err := []func() (Pass, error){
					func() (Pass, error) { return g.Write(ctx, who, random.IntN(3<<20), false, patience) },
					func() (Pass, error) { return g.Read(ctx, who, true) },
					func() (Pass, error) { return g.Scan(ctx, who) },
				}[random.IntN(3)]()
				if cancel(); err == nil {
					p.Leave(random.Int64N(50_000), 0)
				} else if wait == patience {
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
