package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"troupe/proto"
	"troupe/raftactor"
)

const (
	// overdueWaitDefault bounds the wait for an overdue change if the client has set no deadline. The change may be lost.
	overdueWaitDefault = time.Minute
	// overduePoll is how often such a wait looks for the change.
	overduePoll = 20 * time.Millisecond
)

// extendedContext returns the context for waiting beyond the request timeout, which etcd does not apply to changes of
// the cluster. It ends with the client's deadline, and when this member stops or redirects the call.
func (s *Server) extendedContext(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(overdueWaitDefault)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	stopping := context.AfterFunc(s.cfg.State.StreamLifetime, cancel)
	behind := s.endWhenBehind(ctx, func(error) { cancel() })
	return ctx, func() { stopping(); behind(); cancel() }
}

// poll reports whether done became true before the context ended.
func poll(ctx context.Context, done func() bool) bool {
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(overduePoll):
		}
	}
	return true
}

// changeMembers changes the membership, however long that takes. It repeats only a change that was never proposed.
// After another timeout it waits for the change to appear.
func (s *Server) changeMembers(ctx context.Context, verb raftactor.MemberVerb, m proto.Member) (
	*proto.Membership, error) {
	extended, cancel := s.extendedContext(ctx)
	defer cancel()
	before := s.cfg.Store.State().Membership
	after, err := s.cfg.Guard.ChangeMembers(ctx, verb, m)
	for errors.Is(err, raftactor.ErrNeverProposed) && extended.Err() == nil {
		after, err = s.cfg.Guard.ChangeMembers(ctx, verb, m)
	}
	overdue := errors.Is(err, raftactor.ErrTimeout) || errors.Is(err, raftactor.ErrTimeoutLeaderFail)
	if !overdue || hasChange(before, verb, m) {
		return after, err
	}
	if !poll(extended, func() bool {
		after = s.cfg.Store.State().Membership
		return hasChange(after, verb, m)
	}) {
		return nil, err
	}
	return after, nil
}

// hasChange reports whether a membership shows the effect of a change.
func hasChange(members *proto.Membership, verb raftactor.MemberVerb, change proto.Member) bool {
	if members == nil {
		return false
	}
	switch m := members.Member(change.ID); {
	case verb == raftactor.RemoveMember:
		return slices.Contains(members.Removed, change.ID)
	case m == nil:
		return false
	case verb == raftactor.PromoteMember:
		return !m.IsLearner
	default:
		return slices.Equal(m.PeerURLs, change.PeerURLs)
	}
}

// transfer hands leadership over. After a timeout it waits for an election that is still running.
func (s *Server) transfer(ctx context.Context, to proto.MemberID) error {
	err := s.cfg.Guard.MoveLeader(ctx, to)
	if !errors.Is(err, raftactor.ErrTransferTimeout) {
		return err
	}
	extended, cancel := s.extendedContext(ctx)
	defer cancel()
	if s.cfg.State.AwaitLeader(extended) == to {
		return nil
	}
	return err
}
