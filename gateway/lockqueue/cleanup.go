package lockqueue

import (
	"errors"
	"time"

	"troupe/authactor"
	"troupe/gateway/internal/rpcerr"
	"troupe/raftactor"
	"troupe/storeactor"
)

// A cleanup deletes the key, or revokes the lease, of a failed Lock or Campaign call. After a temporary failure it is
// retried, with a delay that doubles up to cleanupDelayMax. The delays add up to 53 s, which is longer than elections,
// restarts and most leases. If all attempts fail, the key is deleted when its lease ends.
const (
	cleanupsMax       = 12
	cleanupDelayFirst = 100 * time.Millisecond
	cleanupDelayMax   = 10 * time.Second
)

// outcomeUnknown reports whether a write that has failed may still be applied.
func outcomeUnknown(err error) bool {
	return errors.Is(err, raftactor.ErrTimeout) || errors.Is(err, raftactor.ErrTimeoutLeaderFail)
}

// fail ends the call with an error. The caller's response waits for the first attempt to clean up, but not for retries.
func (c *Call) fail(err error) Step {
	c.failure = err
	if c.joined == nil && outcomeUnknown(err) {
		// Respond before the cleanup, because the caller has already waited for a whole request timeout.
		return c.respondThen(c.cleanUp)
	}
	return c.cleanUp()
}

// respondThen sends the call's error to the caller, unless the caller already has a response, and continues with next.
//
// Some errors (see rpcerr.IsRefusal) promise the client that the call has changed no key. If the lease's key may still
// be in the queue, such an error is replaced with ErrTimeout, which means that the outcome is unknown.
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
		// The caller has lost its access, so the revocation cannot succeed. A withdrawal can, because it falls back to root.
		c.granted = false
		return c.withdraw()
	}
	return c.repeatCleanup(r.Err)
}

// withdraw returns the step that deletes the key of a failed call from the lock's queue, provided that no other call
// can depend on that key (rule 2 in the package comment). It skips that step if the transaction would certainly delete
// nothing.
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

// repeatCleanup retries a cleanup that has failed, unless the error is permanent or the attempts are used up. A retry
// is safe whether or not the previous attempt was applied.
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
