package telemetry

import (
	"context"
	"time"

	"troupe/gateway/internal/admission"
	"troupe/raftactor"
)

// Phase is a part of a request's time, for the line about slow requests.
type Phase int

// The phases of a request, in their order. A request has the time 0 in those that it does not pass.
const (
	// PhaseQueue is the wait until the member serves it: for the member to be ready, and for the check of the quota.
	PhaseQueue Phase = iota
	// PhaseReadIndex is the question to the quorum which index a linearizable read must see.
	PhaseReadIndex
	// PhaseApplyWait is the wait until that index is applied or, for a write, until its entry is committed and applied.
	PhaseApplyWait
	// PhasePermission is the check of a write's caller, and the hashing of a new password.
	PhasePermission
	// PhaseRead is the execution of a read, with the wait for space when its response is large.
	PhaseRead
	// PhaseSend is the encoding of the response and handing it to the connection.
	PhaseSend
	phaseCount
)

var phaseNames = [phaseCount]string{"queue", "read_index", "apply_wait", "permission", "read", "send"}

// clockStart is what Now reads; only differences of it count.
var clockStart = time.Now()

// Now reads the monotonic clock of calls, which costs half of time.Now.
func Now() time.Duration { return time.Since(clockStart) }

// Call is one request in its handler: the context that the handler gets, which also knows how the time was spent. It is
// part of the allocation that holds the request, so that it costs the hot path none.
type Call struct {
	context.Context
	began, last time.Duration
	spent       [phaseCount]time.Duration
	// rested is the time that is no phase's.
	rested  time.Duration
	longest wait
	// Session is that of the call's connection, or nil if nobody has looked it up.
	Session *admission.Session
	// User is the caller, once the guard has identified it.
	User string
	// Probe marks a health check, which never waits for other clients.
	Probe bool
	// Meter, unless it is nil, bounds the memory of the running read.
	Meter func(loaded int) error
	// Reserver, unless it is nil, holds the memory for the response to the running write.
	Reserver *admission.Reserver
	// Scanned is how many keys the call has looked at, and Waited how long it has waited for other clients' calls.
	Scanned int64
	Waited  time.Duration
	// Write has the bytes of the request, if they can become its entry.
	Write raftactor.EncodedWrite
}

// Begin starts the clock.
func (c *Call) Begin(ctx context.Context) {
	c.Context, c.began = ctx, Now()
	c.last = c.began
}

// KnownSession implements admission.SessionHolder.
func (c *Call) KnownSession() *admission.Session { return c.Session }

// EndPhase counts the time since the last lap as spent in a phase, and returns it.
func (c *Call) EndPhase(p Phase) time.Duration {
	now := Now()
	took := now - c.last
	c.spent[p] += took
	c.last = now
	return took
}

// Rest counts the time since the last lap as the client's: it waits for other clients, which makes no request slow.
func (c *Call) Rest() {
	now := Now()
	c.rested += now - c.last
	c.last = now
}

// Join adds the times of a part.
func (c *Call) Join(part *Call) {
	for p, spent := range part.spent {
		c.spent[p] += spent
	}
	c.keepLongest(part.longest)
	c.last, c.Scanned, c.Waited = part.last, c.Scanned+part.Scanned, c.Waited+part.Waited
}

// Took is the time from the beginning to the last lap.
func (c *Call) Took() time.Duration { return c.last - c.began }

// CallOf returns the call whose context this is. What is no call of a client's gets one whose times nobody reads.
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

// End attributes the remaining time of a unary call.
func (c *Call) End(err error) {
	switch {
	case c.last > c.began:
		c.EndPhase(PhaseSend)
	case err != nil:
		c.EndPhase(PhaseQueue) // refused before it reached an actor
	default:
		c.EndPhase(PhaseRead) // its handler has no phases
	}
}

// LastPhaseEnd returns what Now was at the call's last lap, which saves reading the clock.
func (c *Call) LastPhaseEnd() time.Duration { return c.last }
