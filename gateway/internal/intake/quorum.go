package intake

import (
	"context"

	"troupe/gateway/serving"
)

// redirectOrHold sends a write to another member before it is proposed, if this one has lost its quorum. The writes
// of clients that would not repeat them are proposed, and wait for the request timeout as in etcd.
func (in *Intake) redirectOrHold(ctx context.Context) error {
	state := in.cfg.State
	state.AwaitDisk(ctx)
	if !state.InContact() && in.Redirects(ctx) {
		return state.AwaitQuorum(ctx)
	}
	return nil
}

// Redirects reports whether a call is sent elsewhere, and its client will repeat it there.
func (in *Intake) Redirects(ctx context.Context) bool {
	return serving.Follows(ctx) && in.cfg.State.Redirects(ctx)
}
