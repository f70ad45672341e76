package admission

import (
	"math"
	"math/bits"
	"sync"
	"sync/atomic"
)

// Memory measures the memory of the process. The pool takes its capacity from it.
type Memory interface {
	// Capacity returns how many bytes all clients together may hold. held is what they hold now. allocated is the part of
	// held that is already allocated, and the rest is about to be. If caches have borrowed memory that clients now need,
	// Capacity takes it back. It does not block.
	Capacity(held, allocated int64) int64
	// Remeasure measures the memory again. It is called before a client has to wait or is rejected, and may wait for a
	// garbage collection.
	Remeasure()
	// AwaitCollection is called before memory is allocated for a client. It waits for a garbage collection if uncollected
	// garbage could make the process exceed its memory limit.
	AwaitCollection()
	// CapacityMax returns the most that Capacity can return under the current memory limit. If the limit falls, the pool
	// lowers its record of the highest capacity to this value.
	CapacityMax() int64
	// State returns how many bytes the member holds outside the pool, mostly for keys, leases and watches, and the bound
	// at which that memory must stop growing. No call holds this memory, so waiting does not free it. State is called for
	// each write, and does not block.
	State() (bytes, bound int64)
	// Unused returns how much of the memory limit the member itself leaves unused. Unlike Capacity, the result has no
	// lower bound.
	Unused() int64
}

// fixedMemory is a Memory with a constant capacity in bytes, regardless of what the process holds.
type fixedMemory int64

func (m fixedMemory) Capacity(int64, int64) int64 { return int64(m) }
func (fixedMemory) CapacityMax() int64            { return math.MaxInt64 }
func (fixedMemory) State() (int64, int64)         { return 0, math.MaxInt64 }
func (fixedMemory) Unused() int64                 { return math.MaxInt64 }
func (fixedMemory) Remeasure()                    {}
func (fixedMemory) AwaitCollection()              {}

// Kind is the purpose for which memory is reserved.
type Kind uint8

// The kinds of reserved memory. All kinds before Response are kinds of requests.
const (
	Request  Kind = iota // a unary request
	Control              // a Lease request, or a message on a stream
	Txn                  // a transaction that is much larger decoded than encoded
	JSONBody             // the body of an HTTP request
	Response             // a response to a request
	Watch                // watch events, which wait for memory without a time limit

	kinds = Watch + 1
)

// kindNames label the kinds of requests in logs and metrics.
var kindNames = [Response]string{"request_bytes", "control_bytes", "txn_bytes", "json_bytes"}

const (
	// A connection must leave headroomFactor times its own holdings free, up to about 1/headroomDivisor of the pool. See
	// headroom for the exact rule.
	headroomFactor  = 128
	headroomDivisor = 8
	// allowanceBytes is the most memory of one kind that a connection may hold and still use the reserve.
	allowanceBytes = 128 << 10
	// reserveDivisor sets the size of the reserve: the highest capacity so far, divided by reserveDivisor.
	reserveDivisor = 24
	// The pool samples its capacity again whenever about 1/sampleDivisor of the capacity, but at most sampleBytesMax, has
	// been charged or released.
	sampleDivisor  = 128
	sampleBytesMax = 8 << 20
)

// rank is the priority with which a call or a response may use the reserve, the small amount of extra memory for
// connections that hold little when the pool is full. A rank is how many sixteenths of the reserve the call or response
// may fill. Responses rank low, because they can wait. Lease renewals rank high, because they must not fail. But
// keepalive streams are long-lived, so a flood of them must still leave a part for operators' calls.
type rank int64

const (
	lastingRank  rank = 0 // streams and lock waits, which would hold the reserve indefinitely
	responseRank rank = 5
	requestRank  rank = 10
	leaseRank    rank = 15
	vitalRank    rank = 16
)

// pool holds the counters that the actor and the handlers share.
type pool struct {
	memory Memory
	// wake ticks the actor.
	wake func()

	// held is the total of all charged bytes. allocated is the part of held that is already allocated.
	held, allocated atomic.Int64
	// calls is the part of held that is charged for connections and open calls. applying is the part that is charged
	// through an Account.
	calls, applying atomic.Int64
	// moved is the sum of the absolute sizes of all changes. The pool samples its capacity whenever moved crosses a
	// multiple of 1<<sampleShift.
	moved       atomic.Int64
	sampleShift atomic.Int64
	looking     sync.Mutex
	// capacity is the latest result of Memory.Capacity. highest is the greatest result so far, capped at what the current
	// memory limit allows.
	capacity, highest atomic.Int64

	// reserved is the part of held that did not fit into the pool, and was admitted through the reserve.
	reserved atomic.Int64

	shared    sharedParts
	byKind    [kinds]atomic.Int64
	highWater atomic.Int64 // the peak of responseBytes
	// highWaterBound is the capacity at the time when an admitted response last raised highWater. A charge that cannot be
	// rejected may raise highWater, but does not change highWaterBound.
	highWaterBound atomic.Int64
	arriving       atomic.Int64 // the bytes received so far of unfinished uploads
	// refused is true if something has been rejected since the last check.
	refused atomic.Bool
	// Only the actor writes the following fields.
	queued   atomic.Int64
	owed     atomic.Int64 // the size of the waiting response that is next in line; see headroomBehind
	draining atomic.Bool
}

func (p *pool) init(memory Memory) {
	p.memory = memory
	p.setCapacity(memory.Capacity(0, 0))
	p.highWaterBound.Store(p.capacity.Load())
}

// setCapacity stores a new capacity, and updates highest and sampleShift, which derive from it.
func (p *pool) setCapacity(capacity int64) {
	highest := max(min(p.highest.Load(), p.memory.CapacityMax()), capacity)
	p.capacity.Store(capacity)
	p.highest.Store(highest)
	p.sampleShift.Store(int64(bits.Len64(uint64(min(highest/sampleDivisor, sampleBytesMax)) / 2)))
}

// free returns the capacity that is not charged. The result can be negative after a charge that cannot be rejected,
// such as the response to a write, or after the capacity has fallen.
func (p *pool) free() int64 { return p.capacity.Load() - p.held.Load() }

// overdrawn reports whether clients exceed the capacity by so much that no memory is left for uncollected garbage.
func (p *pool) overdrawn() bool { return -p.free() > p.capacity.Load()/headroomDivisor }

// quiet reports whether clients hold too little memory to distort the measurement of the capacity. If the pool is not
// quiet, the capacity may rise again once the clients have released their memory.
func (p *pool) quiet() bool {
	return p.held.Load()-p.applying.Load() <= p.capacity.Load()/headroomDivisor
}

// headroom is the rule that decides which connection gets memory. It returns how many bytes must stay free if a
// connection is to hold held bytes of one kind (requests, responses, or one kind of open call), in a pool of size
// whole.
//
// If memory went to whoever asked first, one flooding client would lock out all others. So the more a connection holds,
// the more it must leave free. The headroom rises steeply up to an eighth of the pool, and slowly from there.
//
// For example, in a pool of 180 MiB, a flood from one connection leaves 40 MiB free. A put of 1 MiB is admitted until
// only 23 MiB are free, a connection's fifth watch until 17 MiB, and a connection's first call until 1.5 MiB. That
// holds even on the flooding connection, if the call is of another kind than the flood.
func headroom(held, whole int64) int64 {
	whole = max(whole, 0)
	return min(held*headroomFactor, (whole+min(held, whole))/headroomDivisor)
}

// headroomBehind returns the rule for how much memory a response must leave free, if it would overtake a waiting
// response of owed bytes. Unless its connection holds very little, the overtaking response must leave the owed bytes
// free too. Otherwise a stream of smaller responses would take all memory as soon as it is released, and the waiting
// response would starve.
//
// For a huge waiting response, only a part of its size is kept free, because other responses would otherwise wait while
// much memory is unused.
func headroomBehind(owed int64) headroomRule {
	if owed == 0 {
		return headroom
	}
	return func(held, whole int64) int64 {
		if held <= allowanceBytes {
			return headroom(held, whole)
		}
		return headroom(held+owed, whole) + min(owed, max(whole, 0)/headroomDivisor)
	}
}

// affordsCalls reports whether a connection may keep open calls that cost held bytes. These bytes must already be
// charged.
func (p *pool) affordsCalls(held int64) bool { return p.free() >= headroom(held, p.capacity.Load()) }

// forMessages returns the pool size from which headroom calculates how much memory a request or a response must leave
// free. It excludes the memory of connections and open calls. Otherwise a member with many clients could never send a
// large response.
func (p *pool) forMessages() int64 { return p.capacity.Load() - p.calls.Load() }

// take charges bytes if at least needed bytes are free. It returns the capacity on which it based that decision. If
// taken is true, the caller must then call record.
func (p *pool) take(bytes, needed int64) (capacity int64, taken bool) {
	for {
		held, capacity := p.held.Load(), p.capacity.Load()
		if capacity-held < needed {
			return capacity, false
		}
		if p.held.CompareAndSwap(held, held+bytes) {
			return capacity, true
		}
	}
}

// couldFit reports whether a response would fit into a pool that held nothing else.
func couldFit(bytes, capacity int64) bool { return bytes+headroom(bytes, capacity) <= capacity }

func (p *pool) reserveMax() int64 { return p.highest.Load() / reserveDivisor }

// takeReserve tries to take bytes from the reserve, a small amount of memory beyond the pool, and reports whether it
// succeeded. held is what the connection will then hold of the same kind, and must not exceed allowanceBytes. as limits
// how much of the reserve may be filled.
//
// A measurement of the memory includes some garbage, so a flood can make the pool look full for a short time. The
// reserve does not depend on the latest measurement, and keeps clients with small needs working during that time.
func (p *pool) takeReserve(bytes, held int64, as rank) bool {
	if held > allowanceBytes || as == lastingRank {
		return false
	}
	if p.reserved.Add(bytes) <= p.reserveMax()/int64(vitalRank)*int64(as) {
		return true
	}
	p.reserved.Add(-bytes)
	return false
}

// chargeCall is like charge, for the fixed cost of a connection or a call.
func (p *pool) chargeCall(bytes int64) {
	p.calls.Add(bytes)
	p.charge(bytes)
}

// charge adds bytes that are already allocated to the pool, whether or not they fit. A negative value releases bytes.
func (p *pool) charge(bytes int64) {
	p.held.Add(bytes)
	p.record(bytes, bytes)
}

// record finishes the accounting after p.held has changed by held bytes, and adds allocated to p.allocated. If enough
// has changed, it reads the pool's capacity from Memory.Capacity before it returns. That call makes caches give back
// the memory that a large charge needs, before the caller allocates it.
func (p *pool) record(held, allocated int64) {
	p.allocated.Add(allocated)
	change := max(held, -held, allocated, -allocated)
	moved := p.moved.Add(change)
	shift := p.sampleShift.Load()
	if moved>>shift != (moved-change)>>shift {
		p.sampleCapacity()
	}
}

// sampleCapacity reads the current capacity from Memory, and wakes the actor if memory is tight.
func (p *pool) sampleCapacity() {
	p.looking.Lock()
	p.setCapacity(p.memory.Capacity(p.held.Load(), p.allocated.Load()))
	p.looking.Unlock()
	if p.tight() {
		p.wake()
	}
}

// tight reports whether the actor should periodically check which clients read their responses. It becomes true before
// memory runs out, so that a client which has stalled for long can be evicted as soon as a shortage begins.
func (p *pool) tight() bool {
	return p.queued.Load() > 0 || p.refused.Load() || p.responseBytes() > max(p.free(), 0)
}

// count records a change in the usage of a kind, and reports whether that has raised highWater.
func (p *pool) count(kind Kind, change int64) (peak bool) {
	p.byKind[kind].Add(change)
	for now := p.responseBytes(); ; {
		high := p.highWater.Load()
		if now <= high || p.highWater.CompareAndSwap(high, now) {
			return now > high
		}
	}
}

func (p *pool) responseBytes() int64 { return p.byKind[Response].Load() + p.byKind[Watch].Load() }

// noteRefusal records that something was rejected for lack of memory, and wakes the actor.
func (p *pool) noteRefusal() {
	if !p.refused.Swap(true) {
		p.wake()
	}
}

// wakeWaiters wakes the actor if a response or a drain is waiting. Call it after releasing memory.
func (p *pool) wakeWaiters() {
	if p.queued.Load() > 0 || p.draining.Load() {
		p.wake()
	}
}
