package serving

import (
	"context"
	"time"

	"troupe/raftactor"
)

// connectTimeout is how long gRPC clients wait for a connection's first answer. etcd gives none before it has found a
// quorum, so that is when their calls fail there.
const connectTimeout = 20 * time.Second

// Alone reports whether the member has failed to find a quorum and is not ready yet. It serves local calls only.
func (s *State) Alone() bool { return s.published.Load().Alone && !s.Ready() }

// AwaitReady waits until the member is ready. It fails if the member drains. The gateway's limits on calls bound those
// that wait.
//
// A member that is alone lets a local call pass, and refuses redirected ones with ErrTryElsewhere. It does that after a
// pause, so that a client without another member does not use up its retries while the cluster starts. Other
// calls are refused after connectTimeout, if another member may serve them.
func (s *State) AwaitReady(ctx context.Context, local func() bool) error {
	if !s.Ready() {
		if err := s.awaitReadyOrAlone(ctx, local); err != nil {
			return err
		}
	}
	if s.Draining() {
		return ErrDraining
	}
	return nil
}

func (s *State) awaitReadyOrAlone(ctx context.Context, local func() bool) error {
	s.AwaitingReady.Add(1)
	defer s.AwaitingReady.Add(-1)
	began := time.Now()
	var paused <-chan time.Time
	for {
		r := s.published.Load()
		if r.Ready || s.Draining() || r.Alone && local() {
			return nil
		}
		if r.Alone && paused == nil {
			paused = time.After(s.cfg.ElectionTimeout / 2)
		}
		select {
		case <-r.replaced:
		case <-paused:
			if s.Redirects(ctx) || time.Since(began) >= connectTimeout && s.othersMayServe() {
				return ErrTryElsewhere
			}
			paused = nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// refuseIfAlone is for the parts of a local call that turn out to need a quorum.
func (s *State) refuseIfAlone(ctx context.Context) error {
	if !s.Alone() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.RequestTimeout, raftactor.ErrTimeout)
	defer cancel()
	return s.AwaitReady(ctx, func() bool { return false })
}

// CannotLogIn reports whether a login, which is an entry, would fail on this member for lack of a quorum or progress.
func (s *State) CannotLogIn() bool {
	return !s.Ready() || s.Behind() || !s.InContact()
}

// StartBlocker returns Config.PeerBlocker until the member is ready.
func (s *State) StartBlocker() string {
	if s.cfg.PeerBlocker == nil || s.Ready() {
		return ""
	}
	return s.cfg.PeerBlocker()
}

// AwaitedPeer returns Config.AwaitedPeer once the member is ready.
func (s *State) AwaitedPeer() string {
	if s.cfg.AwaitedPeer == nil || !s.Ready() {
		return ""
	}
	return s.cfg.AwaitedPeer()
}
