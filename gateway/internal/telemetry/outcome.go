package telemetry

import (
	"context"
	"errors"

	"troupe/raftactor"
)

// AwaitOutcome runs one write of this call through the ordinary handlers, and waits for the write's outcome even if the
// client cancels the call.
//
// If the client cancels before the write has left this member, the write is dropped and never applied. The error is
// then raftactor.ErrNeverProposed. If the write has already left this member, AwaitOutcome waits as if the client had
// not canceled, for up to the request timeout.
func (c *Call) AwaitOutcome(write func(context.Context) error) error {
	part := new(Call)
	part.Begin(raftactor.WithOutcome(c.Context))
	err := write(part)
	c.Join(part)
	// Under WithOutcome, raft never returns the context's error. So that error means that the write did not reach raft.
	if c.Err() != nil && (errors.Is(err, c.Err()) || errors.Is(err, context.Cause(c))) {
		return raftactor.ErrNeverProposed
	}
	return err
}
