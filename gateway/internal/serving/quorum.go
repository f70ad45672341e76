package serving

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	// transferWait is the shortest wait of a call that requires a leader: a transfer takes a round trip and two syncs.
	transferWait = 200 * time.Millisecond
	// leaderPoll is how often raft's status is read while waiting for a leader.
	leaderPoll = 10 * time.Millisecond
)

// The quorum monitor counts ticks, not elapsed time, so that a pause of this process does not look like a partition.
const (
	quorumTicksPerElection = 4
	// quorumLostTicks without a confirmation mean that the quorum is lost. An election starts within two timeouts.
	quorumLostTicks = 10
	// leaderLostTicks end the watches that require a leader. clientv3 does not resume them, so they outlast a split vote.
	leaderLostTicks = 14
)

// quorumMonitor decides whether this member is in contact with a quorum, and ends the streams that need one.
type quorumMonitor struct {
	lost    atomic.Bool
	mu      sync.Mutex
	streams map[*quorumStream]struct{}
}

// quorumStream is a stream that ends when the quorum has been unconfirmed for a number of ticks.
type quorumStream struct {
	end   context.CancelCauseFunc
	after int
	// spared is the number of ticks that it survives in any case.
	spared int
}

// register adds a stream and returns the function that removes it.
func (q *quorumMonitor) register(end context.CancelCauseFunc, after int) (remove func()) {
	stream := &quorumStream{end: end, after: after}
	if q.lost.Load() {
		stream.spared = quorumTicksPerElection // paces a client that reconnects without a pause
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.streams == nil {
		q.streams = make(map[*quorumStream]struct{})
	}
	q.streams[stream] = struct{}{}
	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.streams, stream)
	}
}

func (q *quorumMonitor) shed(unconfirmed int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for stream := range q.streams {
		if stream.spared > 0 {
			stream.spared--
		} else if unconfirmed >= stream.after {
			stream.end(rpcerr.ErrNoLeader)
		}
	}
}

// confirmation is the result of one read round.
type confirmation struct {
	ok bool
	// index is what the member has to apply, 0 if that is not known.
	index proto.Index
	term  proto.Term
	// outrun is the result of outrunAt.
	outrun proto.Index
}

// contact is how long the quorum has been silent. It belongs to the monitor.
type contact struct {
	// term is that of the last confirmation.
	term proto.Term
	// unconfirmed counts the ticks since then, except those that were excused by an election.
	unconfirmed, excused int
}

// MonitorQuorum runs until the server drains. It keeps at most one confirmation in flight.
func (s *State) MonitorQuorum() {
	ticker := time.NewTicker(s.tick())
	defer ticker.Stop()
	s.awaitStart(ticker.C)
	var probes sync.WaitGroup
	defer probes.Wait()
	result := make(chan confirmation, 1)
	quorum, lagging := contact{term: s.cfg.Raft.Status().Term}, lag{}
	for asking := false; ; s.checkLag(&lagging) {
		select {
		case <-s.Lifetime.Done():
			return
		case c := <-result:
			lagging.outrun = lagging.outrun || c.outrun != 0 && c.outrun == lagging.index
			if asking = false; c.ok {
				quorum = contact{term: c.term}
				s.noteConfirmed(c.index, &lagging)
			}
		case <-ticker.C:
			s.countSilence(&quorum)
			lagging.ticks++
			if s.cfg.HideLearner {
				s.refreshHealth() // nothing announces a promotion
			}
			if !asking {
				asking = true
				followed := lagging
				probes.Go(func() {
					outrun := s.outrunAt(followed)
					c := s.confirmQuorum()
					c.outrun = outrun
					result <- c
				})
			}
		}
	}
}

func (s *State) tick() time.Duration {
	return max(s.cfg.ElectionTimeout/quorumTicksPerElection, time.Millisecond)
}

func (s *State) requestTicks() int { return int(s.cfg.RequestTimeout / s.tick()) }

// noteConfirmed takes a confirmed index. A member that was cut off reports SERVING only once it has applied that.
func (s *State) noteConfirmed(index proto.Index, l *lag) {
	if l.index == 0 {
		*l = lag{index: index}
	}
	if s.quorum.lost.Load() {
		s.catchingUp.Store(index != 0)
		s.setQuorumLost(false)
	}
}

// countSilence runs at each tick. On slow disks an election takes several syncs: the votes, and then the new leader's
// first entry, before which it confirms nothing. That time does not count, up to the request timeout.
func (s *State) countSilence(c *contact) {
	if c.unconfirmed >= quorumLostTicks {
		s.setQuorumLost(true) // first, so that clients that check health reconnect elsewhere
		s.quorum.shed(c.unconfirmed)
	}
	raft := s.cfg.Raft.Status()
	if (s.cfg.SyncingVote() || raft.Leader != 0 && raft.Term > c.term) && c.excused < s.requestTicks() {
		c.excused++
	} else {
		c.unconfirmed++
	}
}

// confirmQuorum makes one read round. Knowing a leader proves too little: a learner never forgets its leader, nor does
// a follower that hears it but cannot answer.
func (s *State) confirmQuorum() confirmation {
	if !s.cfg.ProbeQuorum {
		raft := s.cfg.Raft.Status()
		return confirmation{ok: raft.Leader != 0, term: raft.Term}
	}
	index, err := s.cfg.Raft.ReadIndex(s.Lifetime)
	raft := s.cfg.Raft.Status()
	if errors.Is(err, raftactor.ErrTooManyRequests) { // overload says nothing about the quorum
		return confirmation{ok: raft.Leader != 0, index: raft.Commit, term: raft.Term}
	}
	return confirmation{ok: err == nil, index: index, term: raft.Term}
}

func (s *State) setQuorumLost(lost bool) {
	if s.quorum.lost.Swap(lost) == lost {
		return
	}
	if lost {
		s.cfg.Log.Warn().Bool("disk-stalled", s.cfg.Raft.Status().DiskStalledTicks > 0).
			Msg("lost contact with the quorum; reporting NOT_SERVING and ending streams that need a leader")
	} else {
		s.cfg.Log.Info().Msg("regained contact with the quorum")
	}
	s.refreshHealth()
}

// RequireLeader returns ErrNoLeader for a call that asked for a leader when none can be reached. It waits through a
// leadership transfer, which leaves every member without a leader for a moment. It uses at most half of the caller's
// time, so that the caller learns the reason and can try another member.
func (s *State) RequireLeader(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	for began := time.Now(); ; {
		known, lost := s.cfg.Raft.Status().Leader != 0, s.quorum.lost.Load()
		var wait time.Duration
		switch {
		case known && !lost:
			return nil
		case known:
			wait = transferWait // a partition may have just healed
		case !lost:
			wait = max(transferWait, s.cfg.ElectionTimeout)
		}
		if time.Since(began) >= wait {
			return rpcerr.ErrNoLeader
		}
		select {
		case <-time.After(leaderPoll):
		case <-ctx.Done():
			return rpcerr.ErrNoLeader
		}
	}
}

// readIndex times out early while the quorum is lost, so that clientv3 retries the read on its next endpoint. Refusing
// at once would make clients spin, and use up their retries, when no member has a quorum.
func (s *State) readIndex(ctx context.Context) (proto.Index, error) {
	if !s.quorum.lost.Load() {
		return s.cfg.Raft.ReadIndex(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, s.cfg.ElectionTimeout/2)
	defer cancel()
	index, err := s.cfg.Raft.ReadIndex(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = raftactor.ErrTimeout
	}
	return index, err
}

// Linearize waits until the published state holds everything that was acknowledged before the call, for at most
// the request timeout.
func (s *State) Linearize(ctx context.Context) error {
	if s.Behind() {
		return rpcerr.ErrTryElsewhere
	}
	if err := s.refuseIfAlone(ctx); err != nil {
		return err
	}
	c, began := telemetry.CallOf(ctx), time.Now()
	index, err := s.readIndex(ctx)
	c.Lap(telemetry.PhaseReadIndex)
	if err != nil {
		return err
	}
	if s.cfg.Raft.Status().Applied >= index {
		err = s.cfg.Store.WaitApplied(ctx, index) // returns at once, so it needs no timer
	} else {
		err = s.LimitWait(ctx, began, func(ctx context.Context) error { return s.cfg.Store.WaitApplied(ctx, index) })
	}
	c.Lap(telemetry.PhaseApplyWait)
	return err
}

// HasLeader reports whether a leader is known and the quorum is not lost.
func (s *State) HasLeader(status *proto.RaftStatus) bool {
	return status.Leader != 0 && !s.quorum.lost.Load()
}

// EndWithoutQuorum ends a stream as soon as the quorum is lost, until remove is called.
func (s *State) EndWithoutQuorum(end context.CancelCauseFunc) (remove func()) {
	return s.quorum.register(end, quorumLostTicks)
}

// EndWithoutLeader is EndWithoutQuorum one election timeout later, for streams that clients do not resume.
func (s *State) EndWithoutLeader(end context.CancelCauseFunc) (remove func()) {
	return s.quorum.register(end, leaderLostTicks)
}
