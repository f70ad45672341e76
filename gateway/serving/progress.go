package serving

import (
	"context"
	"time"

	"troupe/raftactor"
)

// Behind reports whether the member cannot keep up with the cluster.
func (s *State) Behind() bool { return s.published.Load().Behind }

// KeepingUp returns a context that ends when the member is behind, with ErrTryElsewhere as its cause.
func (s *State) KeepingUp() context.Context { return s.published.Load().keepingUp }

// EndWhenBehind ends a stream or a wait with ErrTryElsewhere when the member is behind, until stop is called.
func (s *State) EndWhenBehind(end context.CancelCauseFunc) (stop func() bool) {
	return context.AfterFunc(s.KeepingUp(), func() { end(ErrTryElsewhere) })
}

// EndRenewalsWhenBehind is EndWhenBehind, but leaves a stream that opens on such a member the request timeout.
// Renewals are forwarded to the leader, so a client that knows no other member keeps its leases, however far away the
// leader is.
func (s *State) EndRenewalsWhenBehind(end context.CancelCauseFunc) (stop func() bool) {
	if !s.Behind() {
		return s.EndWhenBehind(end)
	}
	return time.AfterFunc(s.cfg.RequestTimeout, func() { end(ErrTryElsewhere) }).Stop
}

// LimitWait runs a wait for an index that is part of a call which began at the given time. The wait fails with
// ErrTimeout at the request timeout, and with ErrTryElsewhere when a member that is behind or alone redirects it.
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
