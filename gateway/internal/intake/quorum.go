package intake

import (
	"context"

	"troupe/gateway/serving"
)

// redirectOrHold runs before a write is proposed. It may wait for a stalled disk or for a quorum. It returns
// ErrTryElsewhere if this member still has no quorum after a short pause, the other members may have one, and the
// client is known to retry at another member. If the client would not retry, or no other member could help, it returns
// nil. Then the write is proposed and waits for the request timeout, as in etcd.
func (in *Intake) redirectOrHold(ctx context.Context) error {
	state := in.cfg.State
	state.AwaitDisk(ctx)
	if !state.InContact() && in.Redirects(ctx) {
		return state.AwaitQuorum(ctx)
	}
	return nil
}

// Redirects reports whether a call that this member cannot serve should fail early, and its client is known to retry it
// at another member.
func (in *Intake) Redirects(ctx context.Context) bool {
	return serving.Follows(ctx) && in.cfg.State.Redirects(ctx)
}
