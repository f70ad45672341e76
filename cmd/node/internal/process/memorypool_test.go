package process

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

// borrower holds as much as it wants, within its bound.
type borrower struct{ wants, held int64 }

func (b *borrower) limit(bytes int64) int64 {
	b.held = min(b.wants, bytes)
	return b.held
}

// poolRig is a pool over a process whose memory the test decides.
type poolRig struct {
	*MemoryPool
	tokens, rings, cache borrower
	queues               MemoryBudget
	// own is what the member holds itself, and clients what its clients have allocated.
	own, clients int64
	leaseEnd     int64
	heap         measurement
}

const (
	rigLimit     = 240 * mebibyte
	rigFreeBytes = rigLimit - rigLimit/garbageDivisor
)

func newPoolRig(source string, own int64) *poolRig {
	r := &poolRig{own: own}
	borrowers := Borrowers{Tokens: r.tokens.limit, WatchRings: r.rings.limit, ValueCache: r.cache.limit,
		Queues: func(budget MemoryBudget) { r.queues = budget }, DeletionReserve: func() int64 { return r.leaseEnd }}
	limit := &MemoryLimit{source: source, steering: rigLimit, enforced: rigLimit, capacityMax: rigLimit}
	switch source {
	case fromGo:
		limit.enforced = 4 * rigLimit
		limit.capacityMax = limit.enforced
	case fromContainer:
		limit.available = 256 * mebibyte
		limit.container.limit = limit.available
	}
	r.MemoryPool = newMemoryPool(func() *MemoryLimit { return limit }, borrowers, func() measurement { return r.heap },
		r.collectGarbage)
	r.collectGarbage()
	r.hold(0)
	return r
}

func (r *poolRig) collectGarbage() {
	r.heap.collections++
	r.heap.live = r.own + r.clients + r.borrowed()
	r.heap.objects = r.heap.live
}

func (r *poolRig) borrowed() int64 { return r.tokens.held + r.rings.held + r.cache.held }

// hold makes clients hold so many bytes, and returns the capacity.
func (r *poolRig) hold(bytes int64) int64 {
	r.clients = bytes
	return r.Capacity(bytes, bytes)
}

func TestMemoryPool_ClientsGetAllThatTheMemberDoesNotNeed(t *testing.T) {
	for name, c := range map[string]struct {
		source    string
		own, want int64
	}{
		"a small member":                  {fromContainer, 10 * mebibyte, rigFreeBytes - 10*mebibyte},
		"a large index":                   {fromContainer, 150 * mebibyte, rigFreeBytes - 150*mebibyte},
		"an index near the limit":         {fromContainer, rigFreeBytes, rigLimit / capacityDivisor},
		"an index beyond GOMEMLIMIT":      {fromGo, 2 * rigLimit, 4*rigFreeBytes - 2*rigLimit},
		"a small member with GOMEMLIMIT":  {fromGo, 10 * mebibyte, 4*rigFreeBytes - 10*mebibyte},
		"an index that fills the machine": {fromGo, 4 * rigLimit, 4 * rigLimit / capacityDivisor},
		"a machine of many":               {fromMachine, 10 * mebibyte, rigFreeBytes - 10*mebibyte},
	} {
		r := newPoolRig(c.source, c.own)
		r.cache.wants = rigLimit
		for _, held := range []int64{0, 20 * mebibyte, 0} {
			r.hold(held)
			r.collectGarbage()
			if got := r.hold(held); got != c.want {
				t.Errorf("%s, holding %d: capacity %d, want %d", name, held, got, c.want)
			}
		}
	}
}

func TestMemoryPool_ALargeChargeIsNotTakenForMeasured(t *testing.T) {
	r := newPoolRig(fromContainer, 100*mebibyte)
	want := r.hold(0)
	r.collectGarbage()
	if got := r.hold(80 * mebibyte); got != want {
		t.Errorf("charged after a collection: capacity %d, want %d", got, want)
	}
	r.hold(0)
	r.Capacity(80*mebibyte, 0)
	r.collectGarbage()
	if got := r.Capacity(80*mebibyte, 0); got != want {
		t.Errorf("reserved, but not allocated: capacity %d, want %d", got, want)
	}
}

func TestMemoryPool_WhatNobodyHasChargedLowersTheCapacity(t *testing.T) {
	r := newPoolRig(fromContainer, 10*mebibyte)
	before := r.hold(50 * mebibyte)
	r.clients += 30 * mebibyte
	r.collectGarbage()
	if got := r.hold(50 * mebibyte); got != before-30*mebibyte {
		t.Errorf("the capacity went from %d to %d", before, got)
	}
}

func TestMemoryPool_LentMemoryIsBackWhenTheChargeReturns(t *testing.T) {
	r := newPoolRig(fromContainer, 10*mebibyte)
	r.tokens.wants, r.rings.wants, r.cache.wants = 20*mebibyte, rigLimit, rigLimit
	capacity := r.hold(0)
	if r.tokens.held != r.tokens.wants || r.rings.held < capacity/2 || r.cache.held != 0 {
		t.Errorf("of %d, tokens have %d, rings %d and the cache %d", capacity, r.tokens.held, r.rings.held, r.cache.held)
	}
	const kept = WatchRingBytesMin + rigLimit/tokenDivisor
	for held := int64(0); held <= capacity; held += capacity / 8 {
		r.hold(held)
		if held+r.borrowed() > capacity+kept {
			t.Errorf("clients hold %d of %d, and %d are lent", held, capacity, r.borrowed())
		}
	}
	if r.borrowed() != kept || r.queues != r.limit().budgetWith(0) {
		t.Errorf("a full member lends %d, and its queues have %+v", r.borrowed(), r.queues)
	}
}

func TestMemoryPool_QueuesShrinkWhileKeysFillTheMemory(t *testing.T) {
	r := newPoolRig(fromContainer, 10*mebibyte)
	empty := r.queues
	r.own = rigFreeBytes - 16*mebibyte
	r.collectGarbage()
	r.hold(0)
	if least := BudgetFor(0); r.queues.Unwritten != least.Unwritten || r.queues.raftLog != least.raftLog {
		t.Errorf("a nearly full member has the bounds %+v", r.queues)
	}
	r.own = 10 * mebibyte
	r.collectGarbage()
	r.hold(0)
	if r.queues != empty {
		t.Errorf("without its keys it has the bounds %+v, want %+v", r.queues, empty)
	}
}

func TestMemoryPool_LendsOnlyWithinGosLimit(t *testing.T) {
	r := newPoolRig(fromGo, 10*mebibyte)
	r.rings.wants = 4 * rigLimit
	if r.hold(0); r.rings.held > rigFreeBytes || r.rings.held < rigFreeBytes/2 {
		t.Errorf("the rings hold %d", r.rings.held)
	}
	if r.hold(rigLimit); r.rings.held != WatchRingBytesMin || r.queues != r.limit().budgetWith(0) {
		t.Errorf("beyond the limit the rings hold %d, and the queues have %+v", r.rings.held, r.queues)
	}
}

func TestMemoryPool_StateRisesAfterTwoMeasurementsAndFallsAfterOne(t *testing.T) {
	r := newPoolRig(fromContainer, 10*mebibyte)
	r.hold(50 * mebibyte)
	for i, c := range []struct{ own, want int64 }{{10, 10}, {150, 10}, {20, 20}, {150, 20}, {160, 150}, {30, 30}} {
		r.own = c.own * mebibyte
		r.collectGarbage()
		r.hold(50 * mebibyte)
		if got, _ := r.State(); got != c.want*mebibyte {
			t.Errorf("measurement %d: %d bytes, want %d MiB", i, got, c.want)
		}
	}
}

func TestMemoryPool_RemeasuresOnceInAFlood(t *testing.T) {
	r := newPoolRig(fromContainer, 200*mebibyte)
	r.own = 10 * mebibyte
	r.Remeasure()
	if got := r.hold(0); got != rigFreeBytes-r.own {
		t.Errorf("the capacity is %d after the memory was freed", got)
	}
	r.nextRemeasure = r.nextRemeasure.Add(time.Hour) // however slow this test is
	before := r.heap.collections
	r.Remeasure()
	if r.heap.collections != before {
		t.Error("it has collected again")
	}
}

func TestMemoryPool_CallsWaitForTheCollectorOnlyIfThatSavesTheProcess(t *testing.T) {
	for name, c := range map[string]struct {
		source       string
		own, garbage int64
		waits        bool
	}{
		"garbage within the limit":     {fromContainer, 100, 120, false},
		"garbage near the container's": {fromContainer, 100, 145, true},
		"no garbage":                   {fromContainer, 245, 1, false},
		"a limit that kills nobody":    {fromGo, 100, 500, false},
	} {
		r := newPoolRig(c.source, c.own*mebibyte)
		r.heap.objects += c.garbage * mebibyte
		r.hold(0)
		before := r.heap.collections
		r.AwaitCollection()
		r.AwaitCollection()
		if got := r.heap.collections - before; got > 1 || (got == 1) != c.waits {
			t.Errorf("%s: %d collections", name, got)
		}
	}
}

func TestMemoryPool_MeasuresTheRealHeapWithoutClients(t *testing.T) {
	const size = 64 * mebibyte
	var rings atomic.Int64
	inContainer(t, oneGigabyte)
	pool := NewMemoryPool(t.Context(), SharedMemory(new(zerolog.Nop())), lendToRings(rings.Store))
	runtime.GC()
	pool.Capacity(0, 0)
	before := rings.Load()
	index := make([]byte, size)
	for end := time.Now().Add(time.Minute); rings.Load() > before-size/2; runtime.GC() {
		if time.Now().After(end) {
			t.Fatalf("the rings may hold %d bytes, and %d before the heap grew", rings.Load(), before)
		}
	}
	runtime.KeepAlive(index)
}

func TestPool_KeepsMemoryFreeForTheEndOfALease(t *testing.T) {
	r := newPoolRig(fromContainer, 200*mebibyte)
	before, _ := r.State()
	r.leaseEnd = 5 * mebibyte
	if state, _ := r.State(); state != before+r.leaseEnd {
		t.Errorf("the state has grown from %d to %d", before, state)
	}
	// A deletion may be that of the lease's keys, so it can have their memory.
	if unused := r.Unused(); unused != rigFreeBytes-r.own {
		t.Errorf("%d bytes are unused", unused)
	}
}
