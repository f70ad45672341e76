package admission

import (
	"errors"
	"testing"
)

// fill opens calls until one is refused, and returns their number.
func fill(s *Session, kind *Limit) (calls int64) {
	for calls < 1<<20 && s.Enter(kind) == nil {
		calls++
	}
	return calls
}

func TestLimits_OnlyMemoryBoundsTheCallsOfAConnection(t *testing.T) {
	g := newGateway(Config{Bytes: 9 * gib})
	held := fill(g.local, &g.Limits.Streams) * streamBytes
	if surplus := g.pool.free() - headroom(held, 9*gib); held < 6*gib || surplus < 0 || surplus > 2*streamBytes {
		t.Errorf("streams hold %d bytes, and leave %d", held, g.pool.free())
	}
}

func TestLimits_WhoHoldsMostIsRefusedFirst(t *testing.T) {
	g := newGateway(Config{Bytes: 128 * mib})
	l := &g.Limits
	fill(g.local, &l.Streams)
	if g.local.Enter(&l.Requests) != nil || !g.MayKeep(1, false) || fill(g.newSession(nil), &l.Streams) < 10 {
		t.Error("a flood of streams shuts out its own puts, new connections or the streams of others")
	}
	for _, kind := range []*Limit{&l.Requests, &l.Leases, &l.Operators} {
		if g.local.calls[kind.index].Load() == 0 && g.local.Enter(kind) != nil {
			t.Errorf("the floods before have shut out %s", kind.Name)
		}
		for range 10_000 {
			fill(g.newSession(nil), kind)
		}
	}
	if g.pool.free() < -g.pool.reserveMax() || g.MayKeep(1, false) {
		t.Errorf("%d bytes are free", g.pool.free())
	}
}

func TestLimits_AFloodOfOneConnectionLeavesSpaceForLargeAndParallelCalls(t *testing.T) {
	for name, flood := range map[string]func(*Gateway){
		"watches":    func(g *Gateway) { fill(g.local, &g.Limits.Streams) },
		"keepalives": func(g *Gateway) { fill(g.local, &g.Limits.Leases) },
		"stalled uploads": func(g *Gateway) {
			for range 100 {
				admits(g.local, Copies*1400*kib)
			}
		},
	} {
		g := newGateway(Config{Bytes: 128 * mib})
		flood(g)
		other := g.newSession(nil)
		if !admits(other, Copies*1500*kib) || fill(other, &g.Limits.Requests) < 200 || !g.MayKeep(2, false) {
			t.Errorf("%s shut out another client, with %d bytes free", name, g.pool.free())
		}
	}
}

func TestLimits_ManySmallHoldersAreRefusedBeforeANewClient(t *testing.T) {
	for _, total := range []int64{40 * mib, 128 * mib, 4 * gib} {
		g := newGateway(Config{Bytes: total})
		for watches := 20; watches > 5; {
			s := g.Open(nil)
			for watches = 0; watches < 20 && s.Enter(&g.Limits.Streams) == nil; {
				watches++
			}
		}
		if !g.MayKeep(g.connections.Load(), false) || g.local.Enter(&g.Limits.Requests) != nil {
			t.Errorf("a new client is refused with %d of %d bytes free", g.pool.free(), total)
		}
	}
}

// What counts is the memory that is free, and not a part that is set aside for the kind.
func TestLimits_ARequestOfAnyKindMayTakeMostOfThePool(t *testing.T) {
	for kind := range Response {
		r := newGateway(Config{Bytes: 40 * mib}).local.Reservation(kind)
		if err := r.Admit(28*mib, 0); err != nil {
			t.Errorf("%s: %v", kindNames[kind], err)
		}
		if err := r.Admit(40*mib, 0); !errors.Is(err, ErrExceedsMemory) || r.bytes != 0 {
			t.Errorf("%s: all of the pool: %v, and %d bytes stay", kindNames[kind], err, r.bytes)
		}
	}
}

// Idle and silent connections have no timeout, so only eviction keeps descriptors free for peers and the WAL.
func TestLimits_ConnectionsCannotTakeAllDescriptors(t *testing.T) {
	for _, descriptors := range []int64{512, 1024, 4096, 1 << 20} {
		g := newGateway(Config{Bytes: 64 * gib, Descriptors: descriptors})
		all, reserve := g.EvictableMax(0)
		if all+portsExpected*reserve > descriptors-descriptorsReserved || !g.MayKeep(descriptors*2/3, false) {
			t.Errorf("of %d descriptors, connections get %d and each port %d more", descriptors, all, reserve)
		}
	}
}

func TestLimits_AHugeResponseTakesItsMemoryFromFloods(t *testing.T) {
	g := newGateway(Config{Bytes: 256 * mib})
	list := g.Reserver(t.Context(), Response)
	list.Take(200 * mib)
	flood := fill(g.local, &g.Limits.Requests) * callBytes
	modest := fill(g.newSession(nil), &g.Limits.Requests)
	if flood > 32*mib || modest < 40 {
		t.Errorf("a flood holds %d bytes, and leaves another client %d calls", flood, modest)
	}
}
