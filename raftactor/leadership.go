package raftactor

import (
	"context"

	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

// leaderPeriod is a period during which this member has the same leader, or no leader. ctx is canceled at its end.
type leaderPeriod struct {
	leader proto.MemberID
	ctx    context.Context
	end    context.CancelFunc
}

func newLeaderPeriod(leader proto.MemberID) *leaderPeriod {
	ctx, end := context.WithCancel(context.Background())
	return &leaderPeriod{leader, ctx, end}
}

// WhileLeader returns a context that is canceled once this member's leader differs from the given leader. 0 stands for
// no leader.
func (c *Client) WhileLeader(ctx context.Context, leader proto.MemberID) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	r := c.leader.Load()
	if r.leader != leader {
		cancel()
	}
	stop := context.AfterFunc(r.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// publish makes a new status visible to other goroutines, and reports a change of leadership. It replaces the
// leaderPeriod before the status. Otherwise a caller that has seen the new leader could pass it to WhileLeader, get the
// old period, and be canceled at once.
func (a *raftActor) publish(v *raftcore.View) {
	was, is := a.client.view.Load().Status, v.Status
	if is.Leader != was.Leader {
		defer a.client.leader.Swap(newLeaderPeriod(is.Leader)).end()
	}
	a.client.view.Store(v)
	if a.cfg.LeadershipChanged != nil &&
		(is.Leader != was.Leader || is.Term != was.Term || is.LeaderTerm != was.LeaderTerm || is.Learner != was.Learner) {
		a.cfg.LeadershipChanged()
	}
}
