package admission

import "testing"

func TestPool_ModestClientsUseTheReserveWhenTheCapacityFallsAndVitalCallsLast(t *testing.T) {
	w := newWorld(256 * mib)
	w.hold(w.local, 100*mib)
	w.setCapacity(50 * mib)
	l := &w.Limits
	if fill(w.local, &l.Streams)+fill(w.local, &l.LockWaits) > 0 || w.MayKeep(0, false) ||
		admits(w.local, allowanceBytes+1) {
		t.Error("something lasting or large was admitted")
	}
	if calls := fill(w.local, &l.Requests); calls != allowanceBytes/callBytes || !admits(w.local, allowanceBytes) {
		t.Errorf("a connection got %d calls, or not its allowance for requests", calls)
	}
	for _, c := range []struct {
		rank   rank
		passes func(*Session) bool
	}{
		{responseRank, func(s *Session) bool { return w.granted(w.respond(s, Response, 16*kib).reply) }},
		{requestRank, func(s *Session) bool { return s.Enter(&l.Requests) == nil && admits(s, 8*kib) }},
		{leaseRank, func(s *Session) bool { return s.Enter(&l.Leases) == nil }},
		{vitalRank, func(s *Session) bool { return s.Enter(&l.Operators) == nil }},
	} {
		clients := 0
		for clients < 10_000 && c.passes(w.newSession(nil)) {
			clients++
		}
		want := int64(256 * mib / reserveDivisor / vitalRank * c.rank)
		if got := w.pool.reserved.Load(); got > want || got < want-keepaliveBytes || clients == 0 {
			t.Errorf("rank %d: %d clients have filled the reserve to %d bytes, want %d", c.rank, clients, got, want)
		}
	}
}

func TestPool_AWaiterIsServedWhenTheCapacityRises(t *testing.T) {
	w := newWorld(gib)
	w.hold(w.local, 100*mib)
	w.setCapacity(50 * mib)
	read := w.respond(w.open(), Response, 10*mib)
	if w.pass(2 * checkInterval); w.granted(read.reply) {
		t.Fatal("it was served from a pool that is overdrawn")
	}
	if w.setCapacity(gib); !w.granted(read.reply) {
		t.Error("it still waits")
	}
}

func TestPool_WhatWasReservedIsNotReadIntoAPoolThatIsOverdrawn(t *testing.T) {
	w := newWorld(gib)
	c := w.Reserver(t.Context(), Response)
	if !c.Try(500*mib, mib) {
		t.Fatal("refused")
	}
	if w.setCapacity(200 * mib); c.Try(500*mib, 2*mib) {
		t.Error("the list goes on")
	}
}

// Memory takes back what it has lent when it is asked for the capacity. That must precede the allocation.
func TestPool_MemoryKnowsOfALargeChargeBeforeItReturns(t *testing.T) {
	for _, capacity := range []int64{32 * mib, 180 * mib, 64 * gib} {
		w := newWorld(capacity)
		step := min(capacity/sampleDivisor, sampleBytesMax)
		request, response := w.local.Reservation(Request), w.Reserver(t.Context(), Response)
		if request.Admit(2*step, step) != nil || w.memory.held != 2*step || w.memory.allocated != step {
			t.Errorf("of a request of %d bytes, Memory knows %+v", 2*step, w.memory)
		}
		if !response.Try(int(step), 0) || w.memory.held != 3*step || w.memory.allocated != step {
			t.Errorf("after a response of %d bytes, Memory knows %+v", step, w.memory)
		}
		for range 1000 {
			if w.local.Enter(&w.Limits.Requests) != nil || w.pool.held.Load()-w.memory.held >= step {
				t.Fatalf("calls hold %d bytes, and Memory knows %+v", w.pool.held.Load(), w.memory)
			}
		}
		if w.memory.remeasured > 0 {
			t.Error("a collection was forced while memory was free")
		}
	}
}

func TestPool_MemoryIsMeasuredAgainBeforeARefusal(t *testing.T) {
	for name, ask := range map[string]func(*world) error{
		"stream": func(w *world) error { return w.local.Enter(&w.Limits.Streams) },
		"request": func(w *world) error {
			r := w.local.Reservation(Request)
			return r.Admit(mib, 0)
		},
		"upload": func(w *world) error {
			_, err := beginUpload(w.local, mib, nil)
			return err
		},
		"read": func(w *world) error {
			c := w.Reserver(t.Context(), Response)
			return c.Reserve(t.Context(), mib)
		},
	} {
		w := newWorld(gib)
		w.setCapacity(0)
		close(w.stopped) // which ends the wait of a read
		if err := ask(w); err == nil || w.memory.remeasured != 1 {
			t.Errorf("a %s without memory: %v after %d measurements", name, err, w.memory.remeasured)
		}
		w.memory.found = gib
		if err := ask(w); err != nil {
			t.Errorf("a %s for which the measurement finds memory: %v", name, err)
		}
	}
}

func TestPool_ALargeResponsePassesOnAMemberThatIsFullOfConnections(t *testing.T) {
	w := newWorld(180 * mib)
	for w.MayKeep(0, false) && w.open().Enter(&w.Limits.Streams) == nil {
	}
	free := w.pool.free()
	if free > 180*mib/headroomDivisor || !w.granted(w.respond(w.local, Response, int(free/2)).reply) {
		t.Errorf("a response of half the %d bytes that are free waits", free)
	}
}

func TestShare_APartIsChargedOnceUntilItsLastHolderHasGone(t *testing.T) {
	const own = 3 * kib
	w, event := newWorld(gib), Part{First: new(byte), Bytes: mib}
	var all []*waiter
	for range 5000 { // which is more than the pool, if each counted
		m := w.respond(w.newSession(nil), Watch, mib+own)
		m.reservation.Share([]Part{event})
		all = append(all, m)
	}
	for i, m := range all {
		want := int64(mib + own*(len(all)-i))
		if w.Used(Watch) != want || w.pool.held.Load() != want || w.pool.allocated.Load() != want {
			t.Fatalf("%d holders are charged %d bytes, want %d", len(all)-i, w.Used(Watch), want)
		}
		if unsent := m.reservation.session.Unsent(); unsent != mib+own {
			t.Fatalf("a connection counts as holding %d bytes", unsent)
		}
		w.release(m)
	}
	if w.pool.held.Load() != 0 || len(w.pool.shared.holders) != 0 {
		t.Errorf("%d bytes and %d parts are left", w.pool.held.Load(), len(w.pool.shared.holders))
	}
}

func TestPool_AnHTTPClientThatWasThereFirstIsKeptAgain(t *testing.T) {
	w := newWorld(64 * mib)
	w.hold(w.local, 64*mib)
	if w.MayKeep(0, false) || !w.MayKeep(0, true) || w.MayKeep(w.Limits.Connections, true) {
		t.Error("only descriptors may be too short for a connection that has been served before")
	}
}

// resizedMemory is a fakeMemory in a container whose limit a test sets.
type resizedMemory struct {
	fakeMemory
	limit int64
}

func (m *resizedMemory) CapacityMax() int64 { return m.limit }

func TestPool_WhatDerivesFromTheCapacityFollowsTheLimit(t *testing.T) {
	memory := &resizedMemory{fakeMemory{capacity: gib}, gib}
	g := newGateway(Config{Memory: memory})
	for _, c := range []struct{ limit, capacity, want int64 }{
		{gib, 96 * mib, gib}, // only a measurement
		{96 * mib, 64 * mib, 96 * mib},
		{gib, 768 * mib, 768 * mib},
	} {
		memory.limit = c.limit
		memory.capacity = c.capacity
		g.pool.sampleCapacity()
		reserve, step := g.pool.reserveMax(), int64(1)<<g.pool.sampleShift.Load()
		if reserve != c.want/reserveDivisor || step > c.want/sampleDivisor || step < c.want/sampleDivisor/2 {
			t.Errorf("%+v: the reserve is %d, and a look follows %d bytes", c, reserve, step)
		}
	}
}

func TestPool_KeepsTheCapacityThatAdmittedThePeak(t *testing.T) {
	w := newWorld(gib)
	w.setCapacity(500 * mib)
	list := Reserver{gateway: w.Gateway, kind: Response, session: w.open()}
	list.Try(300*mib, 0)
	w.setCapacity(200 * mib)
	list.Take(300*mib + kib) // its header
	if peak, bound := w.Stats().HighWater, w.pool.highWaterBound.Load(); peak != 300*mib+kib || bound != 500*mib {
		t.Errorf("a peak of %d under a capacity of %d", peak, bound)
	}
}

func TestPool_AGuessRefusesNoResponse(t *testing.T) {
	w := newWorld(100 * mib)
	for known, want := range map[int]int{0: 25 * mib, 60 * mib: 75 * mib, 77 * mib: 77 * mib} {
		if got := w.WithGuess(known, gib); got != want || !couldFit(int64(got), 100*mib) {
			t.Errorf("%d bytes are reserved for %d, want %d", got, known, want)
		}
	}
}

func TestAccount_ACommitIsNeverRefusedAndClientsWaitForIt(t *testing.T) {
	w := newWorld(100 * mib)
	w.Account().Charge(150 * mib)
	events := w.respond(w.open(), Watch, 40*mib)
	if w.pass(checkInterval); w.granted(events.reply) || w.Account().Take(mib) {
		t.Fatal("the memory of the commit was promised again")
	}
	w.Account().Return(150 * mib)
	if w.pass(checkInterval); !w.granted(events.reply) || w.pool.held.Load() != 40*mib+connectionBytes {
		t.Errorf("after the commit, %d bytes are held", w.pool.held.Load())
	}
}
