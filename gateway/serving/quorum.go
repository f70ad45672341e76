package serving

import (
	"context"
	"errors"
	"time"

	"troupe/proto"
	"troupe/raftactor"
)

// transferWait is the minimum time for which RequireLeader waits for a leader. It covers a leadership transfer, which
// takes a round trip and two syncs.
const transferWait = 200 * time.Millisecond

// The member actor measures in ticks how long it has been since a quorum last confirmed the leader.
const (
	// TicksPerElection is the number of ticks in an election timeout.
	TicksPerElection = 4
	// QuorumLostTicks is the number of ticks (see TicksPerElection) without a successful ReadIndex after which the quorum
	// counts as lost, if raft has no leader or the WAL's disk is stalled. It is more than two election timeouts, the time
	// within which an election starts.
	QuorumLostTicks = 10
)

// quorumStream is a stream that ends when the quorum is lost.
type quorumStream struct {
	end context.CancelCauseFunc
	// outlastsQuorum is set if the stream stays open after the quorum is lost, until LeaderLost is true as well.
	outlastsQuorum bool
	// graceTicks is the number of calls of Shed that the stream survives in any case.
	graceTicks int
}

// register adds a stream and returns the function that removes it.
func (s *State) register(end context.CancelCauseFunc, outlastsQuorum bool) (remove func()) {
	stream := &quorumStream{end: end, outlastsQuorum: outlastsQuorum}
	if s.quorumLost() {
		stream.graceTicks = TicksPerElection // paces a client that reconnects without a pause
	}
	s.streams.Store(stream, nil)
	return func() { s.streams.Delete(stream) }
}

// Shed ends the streams that were registered with EndWithoutQuorum or EndWithoutLeader, with ErrNoLeader. The latter
// are ended only once LeaderLost is true. A stream that was opened after the quorum was lost is spared for an election
// timeout. The member actor calls Shed at each tick while the quorum is lost.
func (s *State) Shed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	leaderLost := s.LeaderLost()
	for key := range s.streams.Range {
		stream := key.(*quorumStream)
		if stream.graceTicks > 0 {
			stream.graceTicks--
		} else if leaderLost || !stream.outlastsQuorum {
			stream.end(ErrNoLeader)
		}
	}
}

func (s *State) quorumLost() bool { return s.published.Load().QuorumLost }

// LeaderLost reports whether the member has had no leader for the time after which etcd ends the streams that require a
// leader.
func (s *State) LeaderLost() bool { return s.published.Load().LeaderLost }

// RequireLeader returns ErrNoLeader if no leader can be reached. It is for calls whose client has required a leader. It
// first waits briefly, because a leadership transfer leaves every member without a leader for a moment. It fails at
// once if no leader is known and the quorum already counts as lost. The wait takes at most half of the time until the
// call's deadline, so that the client gets the error in time to try another member.
func (s *State) RequireLeader(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	for began := time.Now(); ctx.Err() == nil; {
		r, leader := s.published.Load(), s.cfg.Raft.Status().Leader
		var wait time.Duration
		switch {
		case leader != 0 && (!r.QuorumLost || !s.Redirects(ctx)):
			return nil
		case leader != 0:
			wait = transferWait // a partition may have just healed
		case !r.QuorumLost:
			wait = max(transferWait, s.cfg.ElectionTimeout)
		}
		if time.Since(began) >= wait {
			break
		}
		s.awaitChange(ctx, r, leader, time.After(wait-time.Since(began)))
	}
	return ErrNoLeader
}

// awaitChange waits until r is replaced by a newer publication, the leader changes, ctx ends, or timeout fires. timeout
// may be nil.
func (s *State) awaitChange(ctx context.Context, r *publication, leader proto.MemberID, timeout <-chan time.Time) {
	s.AwaitingQuorum.Add(1)
	defer s.AwaitingQuorum.Add(-1)
	same, cancel := s.cfg.WhileLeader(ctx, leader)
	defer cancel()
	select {
	case <-same.Done():
	case <-r.replaced:
	case <-timeout:
	}
}

// AwaitLeader returns the leader once one is known, or 0 if ctx ends first.
func (s *State) AwaitLeader(ctx context.Context) proto.MemberID {
	for s.cfg.Raft.Status().Leader == 0 && ctx.Err() == nil {
		s.awaitChange(ctx, s.published.Load(), 0, nil)
	}
	return s.cfg.Raft.Status().Leader
}

// readIndex gets a read index from raft. While the quorum is lost, a call that should be sent to another member (see
// Redirects) fails after half an election timeout, so that its client retries at the next endpoint. The call does not
// fail at once, because clients would then spin and use up their retries when no member has a quorum.
func (s *State) readIndex(ctx context.Context) (proto.Index, error) {
	if !s.quorumLost() || !s.Redirects(ctx) {
		index, err := s.cfg.Raft.ReadIndex(ctx)
		if !errors.Is(err, raftactor.ErrDiskStalled) {
			return index, err
		}
		if s.Redirects(ctx) {
			return 0, earlyRefusal(ctx, err)
		}
		s.AwaitDisk(ctx)
		return s.cfg.Raft.ReadIndex(ctx)
	}
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.afterFunc(s.cfg.ElectionTimeout/2, cancel)()
	index, err := s.cfg.Raft.ReadIndex(limited)
	switch {
	case err != nil && limited.Err() != nil && ctx.Err() == nil:
		err = earlyRefusal(ctx, raftactor.ErrTimeout)
	case errors.Is(err, raftactor.ErrDiskStalled):
		err = earlyRefusal(ctx, err)
	}
	return index, err
}

func (s *State) afterFunc(d time.Duration, f func()) (stop func() bool) {
	if s.cfg.Clock == nil {
		return time.AfterFunc(d, f).Stop
	}
	return s.cfg.Clock.AfterFunc(d, f)
}

// Linearize waits until this member has applied every write that was acknowledged before the call. It normally waits
// for at most the request timeout. Waits for a stalled disk or for the member's start can add to that time, and a call
// that should be sent to another member (see Redirects) fails sooner. Linearize calls confirmed after raft has returned
// the read index, and before it waits for that index to be applied.
func (s *State) Linearize(ctx context.Context, confirmed func()) error {
	if s.Behind() && s.Redirects(ctx) {
		return ErrTryElsewhere
	}
	if err := s.refuseIfAlone(ctx); err != nil {
		return err
	}
	began := time.Now()
	index, err := s.readIndex(ctx)
	if err != nil {
		return err
	}
	confirmed()
	if s.cfg.Raft.Status().Applied >= index {
		return s.cfg.WaitApplied(ctx, index) // returns at once, so it needs no timer
	}
	return s.LimitWait(ctx, began, func(ctx context.Context) error { return s.cfg.WaitApplied(ctx, index) })
}

// HasLeader reports whether a leader is known and the quorum is not lost.
func (s *State) HasLeader(status *proto.RaftStatus) bool {
	return status.Leader != 0 && !s.quorumLost()
}

// EndWithoutQuorum registers a stream, so that end is called as soon as the quorum is lost. remove unregisters the
// stream.
func (s *State) EndWithoutQuorum(end context.CancelCauseFunc) (remove func()) {
	return s.register(end, false)
}

// EndWithoutLeader is like EndWithoutQuorum, but ends the stream only once LeaderLost is true as well. It is for
// streams that clients do not resume.
func (s *State) EndWithoutLeader(end context.CancelCauseFunc) (remove func()) {
	return s.register(end, true)
}
