package serving

import (
	"context"
	"errors"
	"time"

	"troupe/proto"
	"troupe/raftactor"
)

// transferWait is the shortest wait of a call that requires a leader: a transfer takes a round trip and two syncs.
const transferWait = 200 * time.Millisecond

// The member actor counts the time without a confirmation by the quorum in ticks.
const (
	// TicksPerElection is the number of ticks in an election timeout.
	TicksPerElection = 4
	// QuorumLostTicks without a confirmation mean that the quorum is lost, if raft has no leader. An election starts
	// within two timeouts.
	QuorumLostTicks = 10
)

// quorumStream is a stream that ends when the quorum is lost.
type quorumStream struct {
	end context.CancelCauseFunc
	// outlastsQuorum says that it lasts until the leader is lost too.
	outlastsQuorum bool
	// graceTicks is the number of ticks that it survives in any case.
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

// Shed ends the streams that do not outlast the loss of the quorum. The member actor calls it at each tick then.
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

// LeaderLost reports whether the member has been without a leader for as long as etcd keeps streams that require one.
func (s *State) LeaderLost() bool { return s.published.Load().LeaderLost }

// RequireLeader returns ErrNoLeader for a call that asked for a leader when none can be reached. It waits through a
// leadership transfer, which leaves every member without a leader for a moment. It uses at most half of the caller's
// time, so that the caller learns the reason and can try another member.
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

// awaitChange waits until the publication or the leader is another, ctx ends, or timeout fires, which may be nil.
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

// readIndex times a redirected read out early while the quorum is lost, so that it is retried at the next endpoint.
// Refusing at once would make clients spin, and use up their retries, when no member has a quorum.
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

// Linearize waits until the published state holds everything that was acknowledged before the call, for at most
// the request timeout. It calls confirmed between the read round and the wait for its index.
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

// EndWithoutQuorum ends a stream as soon as the quorum is lost, until remove is called.
func (s *State) EndWithoutQuorum(end context.CancelCauseFunc) (remove func()) {
	return s.register(end, false)
}

// EndWithoutLeader ends a stream only when the leader is lost too. It is for streams that clients do not resume.
func (s *State) EndWithoutLeader(end context.CancelCauseFunc) (remove func()) {
	return s.register(end, true)
}
