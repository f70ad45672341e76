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
	// overdueWaitDefault limits the wait for a membership change or a leadership transfer, which may outlast the request
	// timeout. It applies if the client has set no deadline. A limit is needed because the change may have been lost.
	overdueWaitDefault = time.Minute
	// overduePoll is how often poll checks whether an overdue change has taken effect.
	overduePoll = 20 * time.Millisecond
)

// extendedContext returns a context for waiting longer than the request timeout, because etcd does not apply that
// timeout to changes of the cluster. The context ends at the client's deadline, or after overdueWaitDefault if there is
// none. It also ends when this member stops, or when it falls behind and sends the client to another member (see
// endWhenBehind).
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

// changeMembers changes the cluster's membership, and keeps waiting beyond the request timeout. It retries only if the
// change was never proposed. After any other timeout, the change may still be committed, so changeMembers waits for it
// to appear in the membership. If the membership already looked like that before the call, the wait would prove
// nothing, and the timeout is returned.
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

// transfer moves leadership to the member to. If the transfer times out, the election may still be running, so transfer
// waits for its result.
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
