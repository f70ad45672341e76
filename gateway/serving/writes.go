package serving

import (
	"context"
	"time"
)

// redirectsPerRequestTimeout bounds how fast a client is refused. clientv3 makes 100 attempts, which then last at least
// two request timeouts.
const redirectsPerRequestTimeout = 50

// AwaitQuorum holds a write that has not been proposed while this member has no leader or has lost its quorum. It
// returns nil when the write should be proposed, and ErrTryElsewhere if the quorum is lost and stays so for a moment.
// Call it only for a client that repeats the write after that error.
//
// Raft would hold the write too, or forward it to a leader that never gets it, but could not give it back.
func (s *State) AwaitQuorum(ctx context.Context) error {
	pause := max(s.cfg.ElectionTimeout/2, s.cfg.RequestTimeout/redirectsPerRequestTimeout)
	for began := time.Now(); ; {
		r, raft := s.published.Load(), s.cfg.Raft.Status()
		switch {
		case raft.Leader != 0 && !r.QuorumLost, s.Draining(), raft.LogFull, raft.DiskStalledTicks > 0:
			return nil // raft takes the write, or has a better reason to refuse it
		case s.cfg.OthersMayHaveQuorum == nil || !s.cfg.OthersMayHaveQuorum():
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case r.QuorumLost && time.Since(began) >= pause:
			return ErrTryElsewhere
		}
		wait := pause
		if left := pause - time.Since(began); left > 0 {
			wait = left
		}
		s.awaitChange(ctx, r, raft.Leader, time.After(wait))
	}
}

// InContact reports whether a leader is known and the quorum is not lost.
func (s *State) InContact() bool { return s.HasLeader(s.cfg.Raft.Status()) }

// Healthy reports whether the member is ready, keeps up with a quorum and is not stopping.
func (s *State) Healthy() bool { return s.Ready() && !s.Stopping() && !s.published.Load().Degraded() }

// CutOff reports whether this member has no quorum, while the others may have one without it.
func (s *State) CutOff() bool {
	return (s.quorumLost() || s.Alone()) && s.cfg.OthersMayHaveQuorum != nil && s.cfg.OthersMayHaveQuorum()
}

// ReleaseAfter is for how long a client is refused before it is asked to reconnect. That gives a balancer time to
// notice, paces clients that come back, and still saves a lease of 10 s on an isolated member.
func (s *State) ReleaseAfter() time.Duration { return 2 * s.cfg.ElectionTimeout }
