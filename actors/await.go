package actors

import "context"

// Await waits for an answer that the actors of ref's System owe, as Reply.Wait does. Under a seeded dispatcher it steps
// until the answer is there, and gives ErrStopped when nothing is left to run that could give it. Not for actors.
func Await[M, R any](ctx context.Context, ref Ref[M], reply Reply[R]) (R, error) {
	if ref.b == nil || ref.b.actorSystem().step == nil {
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
		if !ref.b.actorSystem().step() {
			return none, ErrStopped
		}
	}
}
