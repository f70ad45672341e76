package telemetry

import (
	"context"
	"errors"

	"troupe/raftactor"
)

// AwaitOutcome runs one write of this call through the ordinary handlers, and waits for its outcome.
//
// If the client leaves before the write has left the member, the write is dropped. The error is then
// raftactor.ErrNeverProposed, and the write is never applied. A write that has left is awaited as if the client had
// stayed, for up to the request timeout.
func (c *Call) AwaitOutcome(write func(context.Context) error) error {
	part := new(Call)
	part.Begin(raftactor.WithOutcome(c.Context))
	err := write(part)
	c.Join(part)
	// Raft does not answer such a write with the context's error, so that comes from a wait before raft.
	if c.Err() != nil && (errors.Is(err, c.Err()) || errors.Is(err, context.Cause(c))) {
		return raftactor.ErrNeverProposed
	}
	return err
}
