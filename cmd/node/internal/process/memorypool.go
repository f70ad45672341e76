package process

import (
	"context"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// garbageDivisor gives the part of the limit that is left to garbage. With less, a busy member would do little but
	// collect.
	garbageDivisor = 8
	// Clients get a part of the limit, and at least capacityMin, whatever else the process holds. A large index
	// must not make the member refuse everybody.
	capacityDivisor = 8
	capacityMin     = 32 << 20
	// softCapacityMin takes its place under GOMEMLIMIT, as far as the container and the machine have room.
	softCapacityMin = 64 << 20
	// lentShare of the memory that clients leave is lent. The rest is for queues, and spares the collector work.
	lentShare = 0.6
	// tokenDivisor gives the part of the limit that tokens keep in a shortage, so that a flood logs nobody out.
	tokenDivisor = 32
	// dangerShare is the part of a container from which calls wait for the garbage collector.
	dangerShare = 0.92
	// A collection is forced at most once in remeasurePause, and takes at most one part in remeasureDuty of the time.
	remeasurePause = time.Second
	remeasureDuty  = 10
)

// Borrowers are the users of the memory that clients leave. No function may wait. Each but the last sets a bound, drops
// what exceeds it before it returns, and returns what is left.
type Borrowers struct {
	Tokens, WatchRings, ValueCache func(bytes int64) (held int64)
	// Queues sets the bounds of the queues, which drain by themselves.
	Queues func(MemoryBudget)
}

// MemoryPool measures how much memory clients may hold, and lends what they leave. It implements gateway.Memory.
//
// Dividing the limit in advance would refuse clients while most parts are empty. Here nothing is set aside. After each
// garbage collection the pool knows what the process holds. It subtracts what clients and borrowers held at that
// moment. The rest is the member's own: the index, leases, queues, and whatever no estimate has covered. Clients may
// have all that this leaves of the limit.
//
// Lent memory comes back before a flood can take it, because the charge that needs it makes the borrowers drop it, in
// the same goroutine.
type MemoryPool struct {
	limit, enforced int64
	// capacityMax bounds the capacity, and danger is the use beyond which the process is about to be killed.
	capacityMax, danger int64
	borrowers           Borrowers
	measure             func() measurement
	collect             func()

	mu          sync.Mutex
	collections int64
	// room is what the last collection has left for clients and borrowers.
	room int64
	// softRoom is what clients get beside an index that has outgrown GOMEMLIMIT, as far as that is safe.
	softRoom int64
	// These are as of the last look. lent lacks what borrowers keep in any case.
	held, allocated, lent int64

	endangered atomic.Bool
	// collecting is held during a forced collection, and guards nextRemeasure.
	collecting    sync.Mutex
	nextRemeasure time.Time
}

// NewMemoryPool returns a pool that lends to borrowers until ctx ends.
func NewMemoryPool(ctx context.Context, limit MemoryLimit, borrowers Borrowers) *MemoryPool {
	p := newMemoryPool(limit, borrowers, newMeter().read, runtime.GC)
	afterEachCollection(ctx, p.lookAgain) // the index also grows on a member that has no clients
	return p
}

func newMemoryPool(limit MemoryLimit, borrowers Borrowers, measure func() measurement, collect func()) *MemoryPool {
	p := &MemoryPool{limit: limit.Bytes, enforced: limit.enforced, capacityMax: limit.Bytes, danger: math.MaxInt64,
		borrowers: borrowers, measure: measure, collect: collect, collections: -1}
	if limit.source == fromMachine {
		p.capacityMax /= 2 // other processes need memory too
	}
	if limit.container > 0 {
		p.danger = int64(float64(limit.container) * dangerShare)
	}
	return p
}

// Capacity implements gateway.Memory.
func (p *MemoryPool) Capacity(held, allocated int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.look(held, allocated)
	return max(p.room, p.softRoom, p.limit/capacityDivisor, capacityMin)
}

func (p *MemoryPool) lookAgain() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.look(p.held, p.allocated)
}

// look takes a measurement and lends anew. The caller holds mu.
func (p *MemoryPool) look(held, allocated int64) {
	m := p.measure()
	if m.collections != p.collections {
		// The collection has ended since the last look, so it has not seen the charge that causes this one.
		own := max(m.live+m.overhead-p.allocated-p.lent, 0)
		p.collections = m.collections
		p.room = min(p.limit-max(p.limit/garbageDivisor, m.gaps)-own, p.capacityMax)
		p.softRoom = min(max(p.limit/2, softCapacityMin), p.enforced-max(p.enforced/garbageDivisor, m.gaps)-own)
	}
	p.endangered.Store(m.inUse() > p.danger && m.objects-m.live > p.limit/garbageDivisor/4)
	p.held = held
	p.allocated = allocated
	p.lend(max(p.room-held, 0))
}

// lend offers the memory first to those whose clients would miss it most. Each gets what the ones before it leave.
func (p *MemoryPool) lend(spare int64) {
	budget := BudgetFor(spare)
	p.borrowers.Queues(budget)
	left := int64(float64(spare) * lentShare)
	p.lent = 0
	offer := func(limit func(int64) int64, least, most int64) {
		lent := max(limit(least+min(left, most))-least, 0)
		left = max(left-lent, 0)
		p.lent += lent
	}
	offer(p.borrowers.Tokens, p.limit/tokenDivisor, left)
	offer(p.borrowers.WatchRings, WatchRingBytesMin, left)
	offer(p.borrowers.ValueCache, 0, budget.ValueCache)
}

// Remeasure implements gateway.Memory. The last measurement may be minutes old, and include what has since been freed.
// Only one caller waits for a new one, because in a flood all others would hold their memory meanwhile.
func (p *MemoryPool) Remeasure() {
	if !p.collecting.TryLock() {
		return
	}
	defer p.collecting.Unlock()
	began := time.Now()
	if began.Before(p.nextRemeasure) {
		return
	}
	p.collect()
	p.nextRemeasure = began.Add(max(remeasurePause, remeasureDuty*time.Since(began)))
	p.lookAgain()
}

// AwaitCollection implements gateway.Memory. Go lets the heap pass its limit rather than spend more than half of its
// time collecting. In a container that would end the process, so calls wait for the collector instead.
func (p *MemoryPool) AwaitCollection() {
	if !p.endangered.Load() {
		return
	}
	p.collecting.Lock()
	defer p.collecting.Unlock()
	if p.endangered.Load() {
		p.collect()
		p.lookAgain()
	}
}
