package process

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// 1/garbageDivisor of the memory limit is left free for garbage. With less, a busy member would spend most of its time
	// on garbage collection.
	garbageDivisor = 8
	// Clients may always hold 1/capacityDivisor of the memory limit, and at least capacityMin bytes, whatever else the
	// process holds. Otherwise a large key index would make the member reject every client.
	capacityDivisor = 8
	capacityMin     = stateHeadroom
	// lentShare is the share of the memory unused by clients that caches may borrow. The rest is left for queues, and
	// reduces the work of the garbage collector.
	lentShare = 0.6
	// Login tokens may keep 1/tokenDivisor of the memory limit even in a shortage, so that a flood of requests does not
	// log users out.
	tokenDivisor = 32
	// dangerShare is the share of the container's memory above which client calls wait for a garbage collection.
	dangerShare = 0.92
	// Remeasure forces a garbage collection at most once per remeasurePause, and spends at most 1/remeasurePauseFactor of
	// the time on such collections.
	remeasurePause       = time.Second
	remeasurePauseFactor = 10
)

// Borrowers holds the callbacks of the caches and queues that use the memory which clients do not need at present. None
// of the functions may block.
//
// Tokens, WatchRings and ValueCache each set the size limit of one cache. They evict whatever exceeds the limit before
// they return, and return the bytes that the cache still holds.
type Borrowers struct {
	Tokens, WatchRings, ValueCache func(bytes int64) (held int64)
	// Queues sets the size limits of the queues. It evicts nothing, because queues drain by themselves.
	Queues func(MemoryBudget)
	// DeletionReserve returns the memory that must stay free for deletions that the member cannot reject. MemoryPool.State
	// adds it to the member's own memory.
	DeletionReserve func() int64
}

// MemoryPool computes how much memory clients may hold in connections, requests and responses. It lends the memory that
// clients do not use to caches (see Borrowers). It implements gateway.Memory.
//
// Fixed shares for each use would reject clients while most other shares are empty, so the pool reserves nothing in
// advance. Instead, it measures the process after each garbage collection, and subtracts what clients and borrowers
// held at that time. The rest is the member's own memory: the key index, leases, queues, and anything that no estimate
// covers. Clients may use what the own memory leaves of the hard limit, MemoryLimit.enforced. Caches may borrow only
// from what it leaves of the soft limit, MemoryLimit.steering.
//
// A flood of requests cannot outrun the return of borrowed memory. The call of Capacity that needs the memory makes the
// caches evict their entries, in the same goroutine and before it returns.
type MemoryPool struct {
	memory    *Memory
	borrowers Borrowers
	limit     func() *MemoryLimit
	measure   func() measurement
	collect   func()

	mu sync.Mutex
	// These fields are from the last garbage collection: its sequence number, the member's own memory, and the size of the
	// free slots between heap objects.
	collections, own, gaps int64
	// These fields are from the last call of sample. held is the memory that clients hold, and allocated is the part of it
	// that is already allocated, both as passed to Capacity. lent is what the caches have borrowed beyond their guaranteed
	// minimums.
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
	// Sample after every collection, because the key index also grows on a member whose Capacity no client calls.
	afterEachCollection(ctx, p.sampleAgain)
	return p
}

func newMemoryPool(limit func() *MemoryLimit, borrowers Borrowers, measure func() measurement,
	collect func()) *MemoryPool {
	return &MemoryPool{limit: limit, borrowers: borrowers, measure: measure, collect: collect, collections: -1}
}

// Follow adapts the pool to the container's current memory limit. It is called periodically, so that an idle member
// adapts too. It may block for a garbage collection.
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

// State implements gateway.Memory. bytes is the member's own memory, which is all that neither clients nor caches hold,
// plus the memory that must stay free for deleting keys. bound is the limit for that sum. State uses the smaller of the
// last two measurements of the own memory, because a single measurement can include memory that a flood of requests has
// just released.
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

// freeBytes returns how much of a memory limit of the given size remains for clients and caches. It subtracts the
// member's own memory, such as the key index, and the space that is kept free for uncollected garbage. The caller holds
// mu.
func (p *MemoryPool) freeBytes(bytes int64) int64 {
	return bytes - max(bytes/garbageDivisor, p.gaps) - p.own
}

// sample measures the process's memory, and recomputes how much the caches may borrow. The caller holds mu.
func (p *MemoryPool) sample(limit *MemoryLimit, held, allocated int64) {
	m := p.measure()
	if m.collections != p.collections {
		// A garbage collection has ended since the previous sample. It cannot have seen the allocation that causes the
		// present call, so subtract the previous p.allocated and not the argument.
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

// lend sizes the queues by the spare memory, and distributes a part of that memory (see lentShare) to the caches, in
// the order of how much clients would miss them: login tokens, watch events, and then cached values. Each cache may
// borrow what the earlier ones have left, but the value cache no more than MemoryBudget.ValueCache.
func (p *MemoryPool) lend(spare int64, limit *MemoryLimit) {
	budget := limit.budgetWith(spare)
	p.borrowers.Queues(budget)
	left := int64(float64(spare) * lentShare)
	if limit.source == fromMachine { // without a container limit, other processes may need an unknown amount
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

// Remeasure implements gateway.Memory. It forces a garbage collection and measures again, because the last measurement
// may be minutes old and include memory that has been freed since. It does nothing if it has forced a collection
// recently (see remeasurePause). Concurrent callers return at once instead of waiting, because in a flood of requests
// all of them would hold on to their memory during the wait.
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

// AwaitCollection implements gateway.Memory. It blocks for a garbage collection if the container is nearly full and the
// heap has garbage to free. The Go runtime lets the heap exceed its limit rather than spend more than half of the CPU
// time on collection. In a container the kernel would then kill the process, so client calls wait here instead.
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
