package serving

import (
	"context"
	"time"

	"troupe/raftactor"
)

// connectTimeout is how long gRPC clients wait for the first response on a new connection. etcd sends no response
// before it has found a quorum, so on etcd the calls to a starting member fail after this time.
const connectTimeout = 20 * time.Second

// Alone reports whether a starting member, which is not ready yet, serves local calls, which are calls that need no
// other member. The member actor allows that if the member has found no leader for QuorumLostTicks, and its data may be
// served without a quorum.
func (s *State) Alone() bool { return s.published.Load().Alone && !s.Ready() }

// AwaitReady makes a call wait until the member is ready, which means that it has caught up after its start. It fails
// if the member is draining its calls before a stop. The gateway's limits on concurrent calls bound the number of
// waiting calls.
//
// If the member is alone, because it has found no quorum since its start, there are three cases:
//   - A call for which local returns true needs no other member, and proceeds.
//   - A call that should be sent to another member (see Redirects) fails with ErrTryElsewhere after half an election
//     timeout. The pause keeps a client with no other endpoint from using up its retries while the cluster starts.
//   - Any other call fails with ErrTryElsewhere after connectTimeout, if another member may serve it.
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

// refuseIfAlone is for a call that AwaitReady has let pass because it seemed to need no other member, but that turns
// out to need a quorum. If the member has found no quorum since its start (see Alone), the call waits or fails as
// AwaitReady does for other calls, for at most the request timeout.
func (s *State) refuseIfAlone(ctx context.Context) error {
	if !s.Alone() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.RequestTimeout, raftactor.ErrTimeout)
	defer cancel()
	return s.AwaitReady(ctx, func() bool { return false })
}

// CannotLogIn reports whether a login would fail on this member, because the member is not ready, is behind, or has no
// quorum. A login needs a raft entry to be committed and applied.
func (s *State) CannotLogIn() bool {
	return !s.Ready() || s.Behind() || !s.InContact()
}

// StartBlocker returns the result of Config.PeerBlocker while the member is not ready, and "" afterwards.
func (s *State) StartBlocker() string {
	if s.cfg.PeerBlocker == nil || s.Ready() {
		return ""
	}
	return s.cfg.PeerBlocker()
}

// AwaitedPeer returns the result of Config.AwaitedPeer once the member is ready, and "" before.
func (s *State) AwaitedPeer() string {
	if s.cfg.AwaitedPeer == nil || !s.Ready() {
		return ""
	}
	return s.cfg.AwaitedPeer()
}
