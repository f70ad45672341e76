package serving

import (
	"context"
	"time"

	"troupe/raftactor"
)

// Behind reports whether the member cannot keep up with the cluster.
func (s *State) Behind() bool { return s.published.Load().Behind }

// KeepingUp returns a context that is canceled with the cause ErrTryElsewhere when the member falls behind.
func (s *State) KeepingUp() context.Context { return s.published.Load().keepingUp }

// EndWhenBehind calls end with ErrTryElsewhere once the member is behind the cluster, unless stop is called first.
func (s *State) EndWhenBehind(end context.CancelCauseFunc) (stop func() bool) {
	return context.AfterFunc(s.KeepingUp(), func() { end(ErrTryElsewhere) })
}

// EndRenewalsWhenBehind ends a keepalive stream with ErrTryElsewhere once the member is behind, which means that it
// cannot keep up with the cluster. If the member is already behind when the stream opens, the stream is ended only
// after the request timeout, and not at once. Renewals are forwarded to the leader, so they work on a member that is
// behind. A client that has no other endpoint thus keeps its leases, however far away the leader is.
func (s *State) EndRenewalsWhenBehind(end context.CancelCauseFunc) (stop func() bool) {
	if !s.Behind() {
		return s.EndWhenBehind(end)
	}
	return time.AfterFunc(s.cfg.RequestTimeout, func() { end(ErrTryElsewhere) }).Stop
}

// LimitWait runs wait, which waits for an index to be applied on behalf of a call that started at began. LimitWait
// fails with ErrTimeout once the call has lasted for the request timeout. It fails with ErrTryElsewhere if the call
// should be sent to another member (see Redirects), and this member either cannot keep up with the cluster or is Alone.
func (s *State) LimitWait(ctx context.Context, began time.Time, wait func(context.Context) error) error {
	if err := s.refuseIfAlone(ctx); err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer s.EndWhenBehind(s.IfRedirected(ctx, end))()
	timeout := time.AfterFunc(s.cfg.RequestTimeout-time.Since(began), func() { end(raftactor.ErrTimeout) })
	defer timeout.Stop()
	err := wait(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
