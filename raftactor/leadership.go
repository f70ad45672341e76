package raftactor

import (
	"context"

	"troupe/proto"
	"troupe/raftactor/internal/raftcore"
)

// leaderPeriod is the time during which this member knows one leader, or none.
type leaderPeriod struct {
	leader proto.MemberID
	ctx    context.Context
	end    context.CancelFunc
}

func newLeaderPeriod(leader proto.MemberID) *leaderPeriod {
	ctx, end := context.WithCancel(context.Background())
	return &leaderPeriod{leader, ctx, end}
}

// WhileLeader returns a context that ends when the leader is no longer the given one, which may be 0 for none.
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

// publish shows a new status and announces a change of leadership. The period is replaced first, so that a caller of
// WhileLeader who has seen the new status never gets the old one.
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
