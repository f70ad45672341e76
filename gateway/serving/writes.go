package serving

import (
	"context"
	"time"
)

// redirectsPerRequestTimeout limits how often AwaitQuorum rejects a retried write within one request timeout. clientv3
// makes 100 attempts, which therefore last at least two request timeouts.
const redirectsPerRequestTimeout = 50

// AwaitQuorum holds back a write, before it is proposed, while this member has no leader or has lost its quorum. It
// returns nil when the write should be proposed. It returns ErrTryElsewhere if the quorum is still lost after a short
// pause. It returns nil without waiting if the other members cannot have a quorum either, if the WAL's disk is full or
// stalled, or if the member is draining. Call it only for a client that retries the write after that error.
//
// The write must wait here and not in raft. Raft would also hold the write, or forward it to a leader that never gets
// it. But raft could not give the write back to be retried at another member.
func (s *State) AwaitQuorum(ctx context.Context) error {
	pause := max(s.cfg.ElectionTimeout/2, s.cfg.RequestTimeout/redirectsPerRequestTimeout)
	for began := time.Now(); ; {
		r, raft := s.published.Load(), s.cfg.Raft.Status()
		switch {
		case raft.Leader != 0 && !r.QuorumLost, s.Draining(), raft.LogFull, raft.DiskStalledTicks > 0:
			return nil // raft accepts the write, or rejects it with a more specific error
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

// ReleaseAfter returns how long a connection's calls are rejected before its client is asked to reconnect. The delay
// gives a load balancer time to notice the problem, and slows down clients that reconnect to the same member. It is
// still short enough to save a lease of 10 s whose client uses an isolated member.
func (s *State) ReleaseAfter() time.Duration { return 2 * s.cfg.ElectionTimeout }
