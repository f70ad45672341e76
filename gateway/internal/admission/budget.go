package admission

import "sync/atomic"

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

// share is a part of the budget.
type share uint8

const (
	requests  share = iota // Request and Txn
	control                // Control, apart because a client decides how long it is held
	bodies                 // JSONBody, apart for the same reason
	responses              // up to budget.large
	bulk                   // larger responses
	reserve                // for sessions that hold little of it, when another share is full
	shares
)

const (
	// requestBytesMin is the least size of a share for requests, as long as those leave half of the budget to the others.
	requestBytesMin = 16 << 20
	// reserveHeadroom is how many times its size a reservation must find free in the reserve. Large ones therefore
	// leave space for smaller ones.
	reserveHeadroom = 8
)

// budget holds the counters that the actor and the handlers share.
type budget struct {
	max [shares]int64
	// large is the size above which a response is bulk, and allowance a session's part of the reserve.
	large, allowance int64
	// queuedBytes is the size of the requests that are arriving or wait for their share.
	queuedBytes atomic.Int64
	// wake ticks the actor.
	wake func()

	used      [shares]atomic.Int64
	byKind    [kinds]atomic.Int64
	highWater atomic.Int64 // of responseBytes
	// overdrawn says that a response which could not wait has found its share at twice its size. Only eviction
	// stops that growth. The next check clears it.
	overdrawn [shares]atomic.Bool
	// Only the actor writes these.
	queued   [shares]atomic.Int64
	draining atomic.Bool
}

// divide sets the shares. Of 1 GiB, requests get 128 MiB, which is twice what raft accepts; a response is bulk above
// 4 MiB, more than a page of a Kubernetes list; and the allowance is 128 KiB.
func (b *budget) divide(bytes int64) {
	left := bytes
	for of, parts := range [responses]int64{requests: 8, control: 1, bodies: 7} {
		b.max[of] = max(parts*(bytes/64), min(requestBytesMin, bytes/6), 1)
		left -= b.max[of]
	}
	for of := responses; of < shares; of++ {
		b.max[of] = max(left/3, 1)
	}
	b.large, b.allowance = bytes/256, bytes/8192
}

func (b *budget) shareOf(kind Kind, bytes int64) share {
	switch {
	case kind == Control:
		return control
	case kind == JSONBody:
		return bodies
	case kind < Response:
		return requests
	case bytes > b.large:
		return bulk
	}
	return responses
}

// fits reports whether a share, of which others use so much, grants a reservation.
func (b *budget) fits(from share, others, bytes int64) bool {
	if from == reserve {
		return others+bytes*reserveHeadroom <= b.max[reserve]
	}
	return others < b.max[from]
}

// take grows a reservation within a share from own to bytes, if that fits.
func (b *budget) take(from share, own, bytes int64) bool {
	for {
		used := b.used[from].Load()
		if !b.fits(from, used-own, bytes) {
			return false
		}
		if b.used[from].CompareAndSwap(used, used-own+bytes) {
			return true
		}
	}
}

// count records a change in the usage of a kind.
func (b *budget) count(kind Kind, change int64) {
	b.byKind[kind].Add(change)
	for now := b.responseBytes(); ; {
		if high := b.highWater.Load(); now <= high || b.highWater.CompareAndSwap(high, now) {
			return
		}
	}
}

func (b *budget) responseBytes() int64 { return b.byKind[Response].Load() + b.byKind[Watch].Load() }

func (b *budget) responsesQueued() int64 { return b.queued[responses].Load() + b.queued[bulk].Load() }

// awaited reports whether anybody may be waiting for memory. A request counts its bytes before it is queued.
func (b *budget) awaited() bool { return b.responsesQueued() > 0 || b.queuedBytes.Load() > 0 }
