package admission

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"troupe/actors"
)

// capacity is that of a gateway from start.
const capacity = 16 * mib

func start(t *testing.T, system *actors.System) *Gateway {
	t.Helper()
	g, err := Start(Config{System: system, Bytes: capacity})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Stop)
	return g
}

// The fake clock moves only when everybody is blocked, so it moves if the timer has to make up for a lost wake-up.
func TestGateway_NothingIsLostUnderAFullMailbox(t *testing.T) {
	defer func(bound actors.Bound) { mailbox = bound }(mailbox)
	mailbox.Messages = 2
	const size = capacity * 9 / 16 // one at a time
	synctest.Test(t, func(t *testing.T) {
		g, began := start(t, nil), time.Now()
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		var clients sync.WaitGroup
		for i := range 16 {
			clients.Go(func() {
				for round := range 200 {
					ctx := []context.Context{t.Context(), t.Context(), ended}[(i+round)%3]
					c := Reserver{gateway: g, kind: Watch, session: g.Open(nil)}
					if err := c.Reserve(ctx, size); err == nil {
						c.Take(size)
					} else if !errors.Is(err, ctx.Err()) {
						t.Error(err)
					}
					runtime.Gosched()
					c.session.Closed()
				}
			})
		}
		clients.Wait()
		if n := g.Stats(); n != (Stats{HighWater: size}) || !time.Now().Equal(began) {
			t.Errorf("%+v after %v", n, time.Since(began))
		}
	})
}

func TestGateway_TheFastPathNeedsNoActorAndNoAllocation(t *testing.T) {
	g, ctx := newGateway(Config{Bytes: gib}), within(t)
	g.pool.wake = func() { t.Error("the actor was woken") }
	request := g.local.Reservation(Request)
	allocations := testing.AllocsPerRun(10, func() {
		c := g.Reserver(ctx, Response)
		if g.local.Enter(&g.Limits.Requests) != nil || request.Admit(mib, mib) != nil || c.Reserve(ctx, kib) != nil {
			t.Error("refused")
		}
		c.Take(kib).Release()
		request.Release()
		g.local.Leave(&g.Limits.Requests)
	})
	c := g.Reserver(ctx, Watch)
	if err := c.Reserve(ctx, mib); err != nil || allocations != 0 || g.Used(Watch) != mib {
		t.Errorf("%v; %v allocations; %d bytes reserved", err, allocations, g.Used(Watch))
	}
	if err := c.Reserve(ctx, 0); err != nil || g.Used(Watch) != 0 {
		t.Errorf("%v; %d bytes left", err, g.Used(Watch))
	}
}

func TestGateway_DrainWaitsForCallsAndTheirResponsesButNotForWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := start(t, nil)
		events, reserver := g.Reserver(t.Context(), Watch), g.Reserver(t.Context(), Response)
		events.Take(mib)
		g.Work.Enter()
		drained := make(chan error, 1)
		go func() { drained <- g.Drain(t.Context()) }()
		var response *Reservation
		for i, step := range []func(){
			func() { response = reserver.Take(mib) }, g.Work.Leave, func() { response.Shrink(kib) },
			func() { response.Release() },
		} {
			if synctest.Wait(); len(drained) > 0 {
				t.Fatalf("drained before step %d", i)
			}
			step()
		}
		if err := <-drained; err != nil {
			t.Error(err)
		}
	})
}

func TestGateway_ASecondOneGetsAPrivateSystemAndStopEndsItsWaits(t *testing.T) {
	system := actors.NewSystem(actors.Config{})
	start(t, system)
	first := len(system.Snapshot())
	g := start(t, system)
	if all := system.Snapshot(); len(all) != first || all[0].Name != "gateway" {
		t.Errorf("actors: %+v", all)
	}
	c := g.Reserver(t.Context(), Watch)
	c.Take(capacity)
	go g.Stop()
	if err := c.Reserve(within(t), mib); !errors.Is(err, actors.ErrStopped) {
		t.Errorf("got %v", err)
	}
}

// within returns a context with a deadline, so that a call that is never answered fails its test.
func within(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func TestGateway_AReadLargerThanThePoolIsRefusedAtOnceAndAWatchResponseIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := start(t, nil), time.Now()
		read, watch := g.Reserver(t.Context(), Response), g.Reserver(t.Context(), Watch)
		if err := read.Reserve(within(t), capacity); !errors.Is(err, ErrExceedsMemory) || g.Stats().Refused != 1 {
			t.Errorf("the read: %v, %+v", err, g.Stats())
		}
		if err := watch.Reserve(within(t), 10*capacity); err != nil || time.Since(began) > 0 {
			t.Errorf("the watch: %v, after %v", err, time.Since(began))
		}
	})
}

// risingMemory finds its memory again at the third measurement.
type risingMemory struct {
	fixedMemory
	measured atomic.Int64
}

func (m *risingMemory) Remeasure() { m.measured.Add(1) }

func (m *risingMemory) Capacity(int64, int64) int64 {
	if m.measured.Load() < 3 {
		return mib
	}
	return capacity
}

func TestGateway_MemoryIsMeasuredAgainWhileSomebodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, err := Start(Config{Memory: new(risingMemory)})
		if err != nil {
			t.Fatal(err)
		}
		defer g.Stop()
		began, c := time.Now(), g.Reserver(t.Context(), Watch)
		c.Take(mib)
		if err := c.Reserve(within(t), mib); err != nil || time.Since(began) != 2*checkInterval {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestGateway_NoReadWaitsInAnEmptyPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, began := start(t, nil), time.Now()
		for bytes := capacity / 2; bytes <= capacity; bytes += capacity / 64 {
			read := g.Reserver(t.Context(), Response)
			err := read.Reserve(within(t), bytes)
			fits := int64(bytes)+headroom(int64(bytes), capacity) <= capacity
			if fits && err != nil || !fits && !errors.Is(err, ErrExceedsMemory) || time.Since(began) > 0 {
				t.Fatalf("%d of %d bytes: %v after %v", bytes, capacity, err, time.Since(began))
			}
			read.Release()
		}
	})
}

func TestGateway_OneLowMeasurementCancelsNoWatch(t *testing.T) {
	for measured, want := range map[int64]bool{0: true, -100: false} {
		synctest.Test(t, func(t *testing.T) {
			memory := new(risingMemory)
			memory.measured.Store(3)
			g := newGateway(Config{Memory: memory})
			memory.measured.Store(measured)
			g.pool.sampleCapacity()
			began, watch := time.Now(), g.Reserver(t.Context(), Watch)
			if got := watch.CouldReserve(capacity / 2); got != want || time.Since(began) > growthWaitMax {
				t.Errorf("%t after %v, want %t", got, time.Since(began), want)
			}
		})
	}
}
