package actors

import "context"

// Await waits for an answer that the actors of r's System owe, as Reply.Wait does. Under a seeded dispatcher it steps
// until the answer is there, and gives ErrStopped when nothing is left to run that could give it. Not for actors.
func (r Ref[M]) Await[R any](ctx context.Context, reply Reply[R]) (R, error) {
	if r.b == nil || r.b.actorSystem().step == nil {
		return reply.Wait(ctx)
	}
	for {
		if value, err, done := reply.Poll(); done {
			return value, err
		}
		var none R
		if ctx.Err() != nil {
			return none, context.Cause(ctx)
		}
		if !r.b.actorSystem().step() {
			return none, ErrStopped
		}
	}
}
