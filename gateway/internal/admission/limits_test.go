package admission

import "testing"

// fill opens calls until one is refused, and returns their number.
func fill(s *Session, kind *Limit) (calls int64) {
	for calls < 1<<20 && s.Enter(kind) == nil {
		calls++
	}
	return calls
}

func TestLimits_OnlyMemoryBoundsTheCallsOfAConnection(t *testing.T) {
	g := newGateway(Config{ClientBytes: 9 * gib})
	got := fill(g.local, &g.Limits.Streams)
	if got != 6*gib/streamBytes {
		t.Errorf("%d streams", got)
	}
}

func TestLimits_WhoHoldsMostIsRefusedFirst(t *testing.T) {
	g := newGateway(Config{ClientBytes: 128 * mib})
	l := &g.Limits
	fill(g.local, &l.Streams)
	if g.local.Enter(&l.Requests) != nil || !g.MayKeep(1) || fill(g.newSession(nil), &l.Streams) < 10 {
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
	if g.free() < -l.Bytes/8 || g.MayKeep(1) {
		t.Errorf("%d bytes are free", g.free())
	}
}

func TestLimits_AFloodOfOneConnectionLeavesRoomForLargeAndParallelCalls(t *testing.T) {
	for name, flood := range map[string]func(*Gateway){
		"watches":    func(g *Gateway) { fill(g.local, &g.Limits.Streams) },
		"keepalives": func(g *Gateway) { fill(g.local, &g.Limits.Leases) },
		"stalled uploads": func(g *Gateway) {
			for range 100 {
				r := g.local.Reservation(Request)
				_ = r.Expect(1400 * kib)
			}
		},
	} {
		g := newGateway(Config{ClientBytes: 128 * mib})
		flood(g)
		other := g.newSession(nil)
		put := other.Reservation(Request)
		if put.Expect(1500*kib) != nil || fill(other, &g.Limits.Requests) < 200 || !g.MayKeep(2) {
			t.Errorf("%s shut out another client, with %d bytes free", name, g.free())
		}
	}
}

func TestLimits_ManySmallHoldersAreRefusedBeforeANewClient(t *testing.T) {
	for _, total := range []int64{40 * mib, 128 * mib, 4 * gib} {
		g := newGateway(Config{ClientBytes: total})
		for watches := 20; watches > 5; {
			g.connections.Add(1)
			s := g.newSession(nil)
			for watches = 0; watches < 20 && s.Enter(&g.Limits.Streams) == nil; {
				watches++
			}
		}
		if !g.MayKeep(g.connections.Load()) || g.local.Enter(&g.Limits.Requests) != nil {
			t.Errorf("a new client is refused with %d of %d bytes free", g.free(), total)
		}
	}
}

func TestLimits_NoRequestIsRefusedForItsSizeAlone(t *testing.T) {
	r := newGateway(Config{ClientBytes: 40 * mib}).local.Reservation(Request)
	err := r.Expect(511 * mib)
	if err != nil {
		t.Error(err)
	}
}

// Idle and silent connections have no timeout, so only eviction keeps descriptors free for peers and the WAL.
func TestLimits_ConnectionsCannotTakeAllDescriptors(t *testing.T) {
	for _, descriptors := range []int64{512, 1024, 4096, 1 << 20} {
		g := newGateway(Config{Descriptors: descriptors})
		all, reserve := g.EvictableMax(0)
		if all+portsExpected*reserve > descriptors-descriptorsReserved || !g.MayKeep(descriptors*2/3) {
			t.Errorf("of %d descriptors, connections get %d and each port %d more", descriptors, all, reserve)
		}
	}
}

func TestLimits_AHugeResponseTakesItsMemoryFromFloods(t *testing.T) {
	g := newGateway(Config{Bytes: 64 * mib, ClientBytes: 128 * mib})
	list := g.Reserver(t.Context(), Response)
	list.Take(200 * mib)
	flood := fill(g.local, &g.Limits.Requests) * callBytes
	modest := fill(g.newSession(nil), &g.Limits.Requests)
	if flood > 32*mib || modest < 40 {
		t.Errorf("a flood holds %d bytes, and leaves another client %d calls", flood, modest)
	}
}

func TestLimits_OnlyAHugeResponseDisplacesCallsAndThenRisksItsEviction(t *testing.T) {
	for excess, displaces := range map[int64]bool{30 * mib: false, 100 * mib: true} {
		g := newGateway(Config{ClientBytes: 68 * mib})
		woken := false
		g.budget.wake = func() { woken = true }
		g.budget.used[bulk].Store(g.budget.max[bulk] + excess)
		held := fill(g.local, &g.Limits.Streams) * streamBytes
		if (held < 45*mib) != displaces || woken != displaces || g.budget.overdrawn[bulk].Load() != displaces {
			t.Errorf("an excess of %d bytes leaves %d to streams; the actor is woken: %t", excess, held, woken)
		}
	}
}
