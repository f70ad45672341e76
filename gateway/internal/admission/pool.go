package admission

import (
	"math"
	"math/bits"
	"sync"
	"sync/atomic"
)

// Memory is the memory of the process. The pool takes its capacity from it.
type Memory interface {
	// Capacity returns how many bytes clients may hold in all. They hold so many now, of which allocated exist already
	// and the rest is about to. It takes back what caches have borrowed of that, and does not wait.
	Capacity(held, allocated int64) int64
	// Remeasure is called before a client waits or is refused. It may wait for a garbage collection.
	Remeasure()
	// AwaitCollection is called before a client's memory is allocated. It waits while garbage endangers the process.
	AwaitCollection()
	// CapacityMax returns the most that Capacity can return under the present limit. If that falls, the pool forgets the
	// capacity that it had before.
	CapacityMax() int64
	// State returns how much the member holds beyond the pool, mostly keys, leases and watches, and the size from which
	// that must not grow. No call holds those, so waiting does not free them. It is called for each write, and does not
	// wait.
	State() (bytes, bound int64)
	// Unused returns what the member leaves of its limit. Unlike the capacity, it has no lower bound.
	Unused() int64
}

// fixedMemory is a Memory of so many bytes, whatever the process holds.
type fixedMemory int64

func (m fixedMemory) Capacity(int64, int64) int64 { return int64(m) }
func (fixedMemory) CapacityMax() int64            { return math.MaxInt64 }
func (fixedMemory) State() (int64, int64)         { return 0, math.MaxInt64 }
func (fixedMemory) Unused() int64                 { return math.MaxInt64 }
func (fixedMemory) Remeasure()                    {}
func (fixedMemory) AwaitCollection()              {}

// Kind says what reserved memory is used for.
type Kind uint8

// The kinds before Response are requests.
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
	// headroomFactor is how many times its holdings a connection must leave free, up to the part of the whole that
	// headroomDivisor gives; see headroom.
	headroomFactor  = 128
	headroomDivisor = 8
	// allowanceBytes is the most that a connection may hold of one kind, and still use the reserve.
	allowanceBytes = 128 << 10
	// reserveDivisor gives the size of the reserve, as a part of the highest capacity so far.
	reserveDivisor = 24
	// The capacity is asked for again when a part of it has been charged or released: at most sampleBytesMax.
	sampleDivisor  = 128
	sampleBytesMax = 8 << 20
)

// rank is how many sixteenths of the reserve something may fill. A response can wait, and lease renewals must not fail.
// Their streams last, so a flood of them must leave something to operators.
type rank int64

const (
	lastingRank  rank = 0 // streams and lock waits, which would never give it back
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

	// held is all that is charged, and allocated the part of it that exists already.
	held, allocated atomic.Int64
	// calls is the part of held that connections and calls take, and applying that of the Account.
	calls, applying atomic.Int64
	// moved adds up all changes. Memory is asked for the capacity whenever a bit from sampleShift upwards changes.
	moved       atomic.Int64
	sampleShift atomic.Int64
	looking     sync.Mutex
	// capacity is the last answer, and highest the greatest so far that the present limit allows.
	capacity, highest atomic.Int64

	// reserved is the part of held that only the reserve has admitted.
	reserved atomic.Int64

	shared    sharedParts
	byKind    [kinds]atomic.Int64
	highWater atomic.Int64 // of responseBytes
	// highWaterBound is the capacity under which a response last raised highWater. What cannot be refused leaves it.
	highWaterBound atomic.Int64
	arriving       atomic.Int64 // what has arrived of the uploads
	// refused says that something was refused since the last check.
	refused atomic.Bool
	// Only the actor writes these.
	queued   atomic.Int64
	owed     atomic.Int64 // the size of the response that is next; see headroomBehind
	draining atomic.Bool
}

func (p *pool) init(memory Memory) {
	p.memory = memory
	p.setCapacity(memory.Capacity(0, 0))
	p.highWaterBound.Store(p.capacity.Load())
}

// setCapacity also sets what derives from the capacity.
func (p *pool) setCapacity(capacity int64) {
	highest := max(min(p.highest.Load(), p.memory.CapacityMax()), capacity)
	p.capacity.Store(capacity)
	p.highest.Store(highest)
	p.sampleShift.Store(int64(bits.Len64(uint64(min(highest/sampleDivisor, sampleBytesMax)) / 2)))
}

// free is negative after what cannot be refused, such as the response to a write, or when the capacity has fallen.
func (p *pool) free() int64 { return p.capacity.Load() - p.held.Load() }

// overdrawn reports whether clients hold so much more than they may that the garbage has no space left.
func (p *pool) overdrawn() bool { return -p.free() > p.capacity.Load()/headroomDivisor }

// quiet reports whether clients hold too little to distort the measurement. Otherwise the capacity may rise again when
// they have left.
func (p *pool) quiet() bool {
	return p.held.Load()-p.applying.Load() <= p.capacity.Load()/headroomDivisor
}

// headroom is the rule for refusing: it returns what must stay free if a connection holds so many bytes of one kind.
//
// If memory went to whoever came first, one flood would shut out everybody. So the more a connection holds, the more it
// must leave free. That rises steeply to an eighth of the whole, and slowly from there. Of 180 MiB, one connection's
// flood leaves 40 MiB. A put of 1 MiB passes until 23 MiB are left, a fifth watch until 17, and a first call until 1.5,
// even on the flood's own connection, because it is of another kind.
func headroom(held, whole int64) int64 {
	whole = max(whole, 0)
	return min(held*headroomFactor, (whole+min(held, whole))/headroomDivisor)
}

// headroomBehind returns the rule for a response that would pass a waiting one of owed bytes. Unless it is small, it
// leaves those free too. Otherwise a stream of smaller responses would take all memory as it comes back. A huge one is
// not owed its full size, because others would then wait while much is free.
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

// affordsCalls reports whether a connection may keep so many bytes of calls, which are charged already.
func (p *pool) affordsCalls(held int64) bool { return p.free() >= headroom(held, p.capacity.Load()) }

// forMessages returns the whole of which requests and responses leave headroom. It lacks what connections and calls
// hold, or a member with many clients could never send a large response.
func (p *pool) forMessages() int64 { return p.capacity.Load() - p.calls.Load() }

// take charges bytes if at least so many are free, and returns the capacity on which it has decided. The caller then
// calls record.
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

// takeReserve counts bytes against the reserve, for a connection that will hold so many of their kind.
//
// A measurement includes some garbage, so a flood can make the pool look full for a moment. The reserve does not depend
// on measurements. It keeps modest clients working meanwhile.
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

// chargeCall is charge for a connection or a call.
func (p *pool) chargeCall(bytes int64) {
	p.calls.Add(bytes)
	p.charge(bytes)
}

// charge adds bytes that exist, whether or not they fit. Negative bytes release.
func (p *pool) charge(bytes int64) {
	p.held.Add(bytes)
	p.record(bytes, bytes)
}

// record completes a change of held. It looks at the memory before it returns, so that caches have given back what a
// large charge needs before that is allocated.
func (p *pool) record(held, allocated int64) {
	p.allocated.Add(allocated)
	change := max(held, -held, allocated, -allocated)
	moved := p.moved.Add(change)
	shift := p.sampleShift.Load()
	if moved>>shift != (moved-change)>>shift {
		p.sampleCapacity()
	}
}

// sampleCapacity renews the capacity.
func (p *pool) sampleCapacity() {
	p.looking.Lock()
	p.setCapacity(p.memory.Capacity(p.held.Load(), p.allocated.Load()))
	p.looking.Unlock()
	if p.tight() {
		p.wake()
	}
}

// tight reports whether the actor should check which clients read. It begins before the shortage, so that a client that
// has long stalled can then be evicted at once.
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

// noteRefusal tells the actor that memory is short.
func (p *pool) noteRefusal() {
	if !p.refused.Swap(true) {
		p.wake()
	}
}

// wakeWaiters follows a release.
func (p *pool) wakeWaiters() {
	if p.queued.Load() > 0 || p.draining.Load() {
		p.wake()
	}
}
