package process

import (
	"context"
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
	capacityMin     = stateHeadroom
	// lentShare of the memory that clients leave is lent. The rest is for queues, and spares the collector work.
	lentShare = 0.6
	// tokenDivisor gives the part of the limit that tokens keep in a shortage, so that a flood logs nobody out.
	tokenDivisor = 32
	// dangerShare is the part of a container from which calls wait for the garbage collector.
	dangerShare = 0.92
	// A collection is forced at most once in remeasurePause, and takes at most one part in remeasurePauseFactor of the
	// time.
	remeasurePause       = time.Second
	remeasurePauseFactor = 10
)

// Borrowers are the users of the memory that clients leave. No function may wait. The first three set a bound, drop
// what exceeds it before they return, and return what is left.
type Borrowers struct {
	Tokens, WatchRings, ValueCache func(bytes int64) (held int64)
	// Queues sets the bounds of the queues, which drain by themselves.
	Queues func(MemoryBudget)
	// DeletionReserve returns what must stay free for deletions that cannot be refused. It counts as state.
	DeletionReserve func() int64
}

// MemoryPool measures how much memory clients may hold, and lends what they leave. It implements gateway.Memory.
//
// Dividing the limit in advance would refuse clients while most parts are empty. Here nothing is set aside. After each
// garbage collection the pool knows what the process holds. It subtracts what clients and borrowers held at that
// moment. The rest is the member's own: the index, leases, queues, and whatever no estimate has covered. Clients may
// have all that this leaves of the enforced limit. Only what it leaves of the steering limit is lent.
//
// Lent memory comes back before a flood can take it, because the charge that needs it makes the borrowers drop it, in
// the same goroutine.
type MemoryPool struct {
	memory    *Memory
	borrowers Borrowers
	limit     func() *MemoryLimit
	measure   func() measurement
	collect   func()

	mu sync.Mutex
	// These are as of the last collection: the member's own memory, and the free slots between objects.
	collections, own, gaps int64
	// These are as of the last look. lent lacks what borrowers keep in any case.
	held, allocated, lent int64

	// state and stateMax are the results of State.
	state, stateMax atomic.Int64

	endangered atomic.Bool
	// collecting is held during a forced collection, and guards nextRemeasure.
	collecting    sync.Mutex
	nextRemeasure time.Time
}

// NewMemoryPool returns a pool that lends to borrowers until ctx ends.
func NewMemoryPool(ctx context.Context, memory *Memory, borrowers Borrowers) *MemoryPool {
	p := newMemoryPool(memory.Limit, borrowers, newMeter().read, runtime.GC)
	p.memory = memory
	afterEachCollection(ctx, p.sampleAgain) // the index also grows on a member that has no clients
	return p
}

func newMemoryPool(limit func() *MemoryLimit, borrowers Borrowers, measure func() measurement,
	collect func()) *MemoryPool {
	return &MemoryPool{limit: limit, borrowers: borrowers, measure: measure, collect: collect, collections: -1}
}

// Follow adapts the pool to the container, also on a member that is idle. It may wait for a garbage collection.
func (p *MemoryPool) Follow() {
	fallen := p.memory.Follow()
	p.sampleAgain()
	p.memory.giveBack(fallen)
}

// Capacity implements gateway.Memory.
func (p *MemoryPool) Capacity(held, allocated int64) int64 {
	limit := p.limit()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sample(limit, held, allocated)
	return max(p.freeBytes(limit.enforced), limit.enforced/capacityDivisor, capacityMin)
}

// CapacityMax implements gateway.Memory.
func (p *MemoryPool) CapacityMax() int64 { return max(p.limit().capacityMax, capacityMin) }

// State implements gateway.Memory. One measurement can include what a flood has just released, so the lesser of
// the last two counts.
func (p *MemoryPool) State() (bytes, bound int64) {
	return p.state.Load() + p.borrowers.DeletionReserve(), p.stateMax.Load()
}

// Unused implements gateway.Memory.
func (p *MemoryPool) Unused() int64 {
	limit := p.limit()
	if limit.stateMax == noLimit {
		return noLimit
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return limit.enforced - limit.enforced/garbageDivisor - p.own
}

func (p *MemoryPool) sampleAgain() {
	limit := p.limit()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sample(limit, p.held, p.allocated)
}

// freeBytes returns what the member leaves of so many bytes for clients and borrowers. The caller holds mu.
func (p *MemoryPool) freeBytes(bytes int64) int64 {
	return bytes - max(bytes/garbageDivisor, p.gaps) - p.own
}

// sample takes a measurement and lends anew. The caller holds mu.
func (p *MemoryPool) sample(limit *MemoryLimit, held, allocated int64) {
	m := p.measure()
	if m.collections != p.collections {
		// The collection has ended since the last look, so it has not seen the charge that causes this one.
		own := max(m.live+m.overhead-p.allocated-p.lent, 0)
		p.state.Store(min(own, p.own))
		p.own = own
		p.collections = m.collections
		p.gaps = m.gaps
	}
	p.stateMax.Store(limit.stateMax)
	nearKill := limit.container.limit > 0 && float64(m.inUse()) > float64(limit.available)*dangerShare
	p.endangered.Store(nearKill && m.objects-m.live > limit.steering/garbageDivisor/4)
	p.held = held
	p.allocated = allocated
	p.lend(max(p.freeBytes(limit.steering)-held, 0), limit)
}

// lend offers the memory first to those whose clients would miss it most. Each gets what the ones before it leave.
func (p *MemoryPool) lend(spare int64, limit *MemoryLimit) {
	budget := limit.budgetWith(spare)
	p.borrowers.Queues(budget)
	left := int64(float64(spare) * lentShare)
	if limit.source == fromMachine { // nothing tells what other processes need
		left /= 2
	}
	p.lent = 0
	offer := func(bound func(int64) int64, least, most int64) {
		lent := max(bound(least+min(left, most))-least, 0)
		left = max(left-lent, 0)
		p.lent += lent
	}
	offer(p.borrowers.Tokens, limit.steering/tokenDivisor, left)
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
	p.nextRemeasure = began.Add(max(remeasurePause, remeasurePauseFactor*time.Since(began)))
	p.sampleAgain()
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
		p.sampleAgain()
	}
}
