package serving

import (
	"context"
	"slices"
	"time"

	"troupe/gateway/internal/rpcerr"
	"troupe/proto"
	"troupe/raftactor"
)

// A member is behind when it has not applied an index that a quorum has confirmed, and either has no space to do so or
// has had the request timeout for it while another voter has applied it. Clients are better off elsewhere then. If all
// disks are full, nothing is committed that a majority lacks, and that majority keeps serving. If all members lag, the
// one that is furthest does.

// noSpaceTicks is how long a member without space may lack a confirmed index. It covers the way of the entries.
const noSpaceTicks = 2

// lag follows one confirmed index until it is applied. It belongs to the monitor.
type lag struct {
	// index is 0 while none is followed.
	index proto.Index
	ticks int
	// outrun says that another voter has applied it.
	outrun bool
	// late says that this index has put the member behind. Only a later one can show that it has recovered.
	late bool
}

// period is a time during which the member keeps up. Its context ends with ErrTryElsewhere.
type period struct {
	ctx context.Context
	end context.CancelCauseFunc
}

func newPeriod() *period {
	ctx, end := context.WithCancelCause(context.Background())
	return &period{ctx, end}
}

// checkLag decides whether the member is behind.
func (s *State) checkLag(l *lag) {
	if l.index == 0 {
		return
	}
	state, raft := s.cfg.Store.State(), s.cfg.Raft.Status()
	switch {
	case state.Applied >= l.index || !hasOtherVoters(state.Membership, raft.Member):
		if !l.late {
			s.keepUp()
		}
		*l = lag{}
	case l.ticks >= s.requestTicks() && l.outrun:
		l.late = true
		s.fallBehind("it has not applied committed entries within the request timeout")
	case l.ticks >= noSpaceTicks && (raft.LogFull && raft.Commit < l.index || s.cfg.DatabaseBlocked()):
		l.late = true
		s.fallBehind("its disk is full")
	}
}

// outrunAt returns the index if it is overdue at the next tick and another voter has applied it, and 0 otherwise.
func (s *State) outrunAt(l lag) proto.Index {
	if l.index == 0 || l.outrun || l.ticks+1 < s.requestTicks() ||
		s.cfg.PeerApplied != nil && !s.cfg.PeerApplied(s.Lifetime, l.index) {
		return 0
	}
	return l.index
}

func hasOtherVoters(members *proto.Membership, self proto.MemberID) bool {
	return members != nil &&
		slices.ContainsFunc(members.Members, func(m proto.Member) bool { return !m.IsLearner && m.ID != self })
}

func (s *State) fallBehind(reason string) {
	if s.behind.Swap(true) {
		return
	}
	s.cfg.Log.Warn().Str("reason", reason).
		Msg("this member cannot keep up with the cluster; reporting NOT_SERVING and sending clients to other members")
	s.refreshHealth() // first, so that clients that check health reconnect elsewhere
	s.period.Load().end(rpcerr.ErrTryElsewhere)
}

func (s *State) keepUp() {
	if s.Behind() {
		s.cfg.Log.Info().Msg("this member has caught up with the cluster")
		s.period.Store(newPeriod())
	}
	if wasBehind, wasCatchingUp := s.behind.Swap(false), s.catchingUp.Swap(false); wasBehind || wasCatchingUp {
		s.refreshHealth()
	}
}

// Behind reports whether the member cannot keep up with the cluster.
func (s *State) Behind() bool { return s.behind.Load() }

// KeepingUp returns a context that ends when the member is behind, with ErrTryElsewhere as its cause.
func (s *State) KeepingUp() context.Context { return s.period.Load().ctx }

// EndWhenBehind ends a stream or a wait with ErrTryElsewhere when the member is behind, until stop is called.
func (s *State) EndWhenBehind(end context.CancelCauseFunc) (stop func() bool) {
	return context.AfterFunc(s.KeepingUp(), func() { end(rpcerr.ErrTryElsewhere) })
}

// EndRenewalsWhenBehind is EndWhenBehind, but leaves a stream that opens on such a member one election timeout.
// Renewals are forwarded to the leader, so a client that knows no other member keeps its leases.
func (s *State) EndRenewalsWhenBehind(end context.CancelCauseFunc) (stop func() bool) {
	if !s.Behind() {
		return s.EndWhenBehind(end)
	}
	return time.AfterFunc(s.cfg.ElectionTimeout, func() { end(rpcerr.ErrTryElsewhere) }).Stop
}

// LimitWait runs a wait for an index that is part of a call which began at the given time. The wait fails with
// ErrTimeout at the request timeout, and with ErrTryElsewhere when the member is behind or alone.
func (s *State) LimitWait(ctx context.Context, began time.Time, wait func(context.Context) error) error {
	if err := s.refuseIfAlone(ctx); err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer s.EndWhenBehind(end)()
	timeout := time.AfterFunc(s.cfg.RequestTimeout-time.Since(began), func() { end(raftactor.ErrTimeout) })
	defer timeout.Stop()
	err := wait(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
