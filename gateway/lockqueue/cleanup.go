package lockqueue

import (
	"errors"
	"time"

	"troupe/authactor"
	"troupe/gateway/internal/rpcerr"
	"troupe/raftactor"
	"troupe/storeactor"
)

// A cleanup that fails is repeated after a delay that doubles. The delays add up to 53 s, which outlasts elections,
// restarts and most leases. After that, the key goes with its lease.
const (
	cleanupsMax       = 12
	cleanupDelayFirst = 100 * time.Millisecond
	cleanupDelayMax   = 10 * time.Second
)

// outcomeUnknown reports whether a write that has failed may still be applied.
func outcomeUnknown(err error) bool {
	return errors.Is(err, raftactor.ErrTimeout) || errors.Is(err, raftactor.ErrTimeoutLeaderFail)
}

// fail ends the call with an error. The caller waits for one attempt to clean up, but not for repeats.
func (c *Call) fail(err error) Step {
	c.failure = err
	if c.joined == nil && outcomeUnknown(err) {
		// The caller has waited for a whole request timeout already.
		return c.respondThen(c.cleanUp)
	}
	return c.cleanUp()
}

// respondThen gives the caller its error, unless it has it already, and goes on with next.
//
// A refusal promises that the keys are as before the call. It becomes a timeout if they are not.
func (c *Call) respondThen(next func() Step) Step {
	if c.responded {
		return next()
	}
	err := c.failure
	if rpcerr.IsRefusal(err) && (c.found || c.place.created != 0) {
		err = raftactor.ErrTimeout
	}
	c.state = func(Result) Step { return next() }
	return Step{Action: Respond, Err: err}
}

func (c *Call) finish() Step { return c.respondThen(func() Step { return Step{Action: Done} }) }

func (c *Call) cleanUp() Step {
	if c.granted {
		c.state = c.onRevoked
		return Step{Action: Revoke, Lease: c.lease}
	}
	return c.withdraw()
}

func (c *Call) onRevoked(r Result) Step {
	switch {
	case r.Err == nil, errors.Is(r.Err, storeactor.ErrLeaseNotFound):
		c.place = place{}
		return c.finish()
	case rpcerr.IsDenial(r.Err):
		// The caller has lost its access, and only a withdrawal can do without it.
		c.granted = false
		return c.withdraw()
	}
	return c.repeatCleanup(r.Err)
}

// withdraw is rule 2. It proposes nothing if the call knows that the transaction would delete nothing.
func (c *Call) withdraw() Step {
	p := c.place
	if p.written == 0 || p.first && !p.createdBehind {
		return c.finish()
	}
	c.state = c.onWithdrawn
	return Step{Action: Withdraw, Txn: c.queue.withdrawal(p), Key: c.queue.key, Permitted: true}
}

func (c *Call) onWithdrawn(r Result) Step {
	if r.Err != nil {
		return c.repeatCleanup(r.Err)
	}
	if keyAt(r.Txn, 1).GetCreateRevision() != c.place.created {
		c.place = place{}
	}
	return c.finish()
}

// repeatCleanup tries again, which is safe whatever has become of the last attempt.
func (c *Call) repeatCleanup(err error) Step {
	c.failedCleanups++
	denied := rpcerr.IsDenial(err) && !errors.Is(err, authactor.ErrOldRevision)
	if denied || errors.Is(err, raftactor.ErrStopped) || c.failedCleanups == cleanupsMax {
		return c.finish()
	}
	return c.respondThen(func() Step {
		step := c.cleanUp()
		step.Delay = min(cleanupDelayFirst<<(c.failedCleanups-1), cleanupDelayMax)
		return step
	})
}
