package telemetry

import (
	"context"
	"time"

	"troupe/gateway/internal/admission"
	"troupe/raftactor"
)

// Phase is a stage in the handling of a request. The log line about a slow request shows the time spent in each phase.
type Phase int

// The phases of a request, in order. A request spends 0 time in the phases that it skips.
const (
	// PhaseQueue is the time before the member serves the request, such as the wait for the member to be ready and the
	// quota check.
	PhaseQueue Phase = iota
	// PhaseReadIndex is the wait for raft's ReadIndex, which returns the index that a linearizable read must see.
	PhaseReadIndex
	// PhaseApplyWait is the wait until a read's index is applied, or until a write's entry is committed and applied.
	PhaseApplyWait
	// PhasePermission is the permission check of a write, and the hashing of a new password.
	PhasePermission
	// PhaseRead is the execution of a read, including the wait for memory if its response is large.
	PhaseRead
	// PhaseSend is the time to encode the response and hand it to the connection.
	PhaseSend
	phaseCount
)

var phaseNames = [phaseCount]string{"queue", "read_index", "apply_wait", "permission", "read", "send"}

// clockStart is the arbitrary origin of the times that Now returns.
var clockStart = time.Now()

// Now returns the time on the monotonic clock that is used to time calls. It costs half as much as time.Now.
func Now() time.Duration { return time.Since(clockStart) }

// Call is the context that a request's handler gets. It also records how the request's time was spent. A Call is
// embedded in the same allocation as the request, so it adds no allocation to the hot path.
type Call struct {
	context.Context
	began, last time.Duration
	spent       [phaseCount]time.Duration
	// rested is the time that Rest has recorded, which belongs to no phase.
	rested  time.Duration
	longest wait
	// Session is the admission session of the call's connection, or nil if it has not been looked up.
	Session *admission.Session
	// User is the caller's user name, once package guard has identified the caller.
	User string
	// Probe marks a health check, which never waits for other clients.
	Probe bool
	// Meter is called with the bytes that the running read has loaded, and may abort the read with an error. It may be
	// nil.
	Meter func(loaded int) error
	// Reserver holds the memory that is reserved for the response to the running write. It may be nil.
	Reserver *admission.Reserver
	// Scanned is the number of keys that the call has visited. Waited is how long it was queued behind other clients'
	// calls.
	Scanned int64
	Waited  time.Duration
	// Write has the request's encoded bytes, if they can be reused for its raft entry.
	Write raftactor.EncodedWrite
}

// Begin initializes the call with its parent context, and starts timing it.
func (c *Call) Begin(ctx context.Context) {
	c.Context, c.began = ctx, Now()
	c.last = c.began
}

// KnownSession implements admission.SessionHolder.
func (c *Call) KnownSession() *admission.Session { return c.Session }

// EndPhase adds the time since the end of the previous phase to phase p, and returns that time.
func (c *Call) EndPhase(p Phase) time.Duration {
	now := Now()
	took := now - c.last
	c.spent[p] += took
	c.last = now
	return took
}

// Rest records the time since the end of the previous phase as spent waiting for other clients, such as the holder of a
// lock. That time does not make a request count as slow.
func (c *Call) Rest() {
	now := Now()
	c.rested += now - c.last
	c.last = now
}

// Join adds the times and counters of part, which is a sub-call that has run on behalf of c.
func (c *Call) Join(part *Call) {
	for p, spent := range part.spent {
		c.spent[p] += spent
	}
	c.keepLongest(part.longest)
	c.last, c.Scanned, c.Waited = part.last, c.Scanned+part.Scanned, c.Waited+part.Waited
}

// Took returns the time from Begin to the end of the most recent phase.
func (c *Call) Took() time.Duration { return c.last - c.began }

// CallOf returns ctx as a *Call. If ctx is not a Call, as for the member's own requests, CallOf returns a new Call
// whose times nobody reads.
func CallOf(ctx context.Context) *Call {
	if c, ok := ctx.(*Call); ok {
		return c
	}
	c := new(Call)
	c.Begin(ctx)
	return c
}

// Loaded implements storeactor.Meter.
func (c *Call) Loaded(bytes int) error {
	if c.Meter == nil {
		return nil
	}
	return c.Meter(bytes)
}

// Active is Took without the time spent waiting for other clients.
func (c *Call) Active() time.Duration { return c.Took() - c.rested }

// Spent returns the time spent in a phase.
func (c *Call) Spent(p Phase) time.Duration { return c.spent[p] }

// End ends a unary call, and adds the time since the end of its previous phase to the phase that fits best.
func (c *Call) End(err error) {
	switch {
	case c.last > c.began:
		c.EndPhase(PhaseSend)
	case err != nil:
		c.EndPhase(PhaseQueue) // the call was rejected before it reached an actor
	default:
		c.EndPhase(PhaseRead) // the call's handler records no phases
	}
}

// LastPhaseEnd returns the value of Now at the end of the most recent phase. It saves the caller from reading the
// clock.
func (c *Call) LastPhaseEnd() time.Duration { return c.last }
