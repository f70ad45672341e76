package raftcore

import (
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/promotion"
)

var errDecisionOutdated = errors.New("the cluster changed before the decision could be proposed")

// LearnerView returns the input of the promotion planner. It is empty unless this member leads, has learners, has
// applied an entry of its term, and its disk is not stalled.
func (c *Core) LearnerView() promotion.View {
	if len(c.conf.GetLearners()) == 0 || !c.leads() || c.publishedTerm != c.term || c.stalled() {
		return promotion.View{}
	}
	v := promotion.View{
		Term: c.term, Commit: c.hard.GetCommit(), PendingReplacement: membership.HasPendingReplacement(c.members),
		Busy: !c.mayChange() || len(c.changes.waiting) > 0 || c.node.BasicStatus().LeadTransferee != raft.None,
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		m := c.members.Member(proto.MemberID(id))
		if m == nil || m.ID == c.cfg.Member {
			return
		}
		peer := promotion.Peer{ID: m.ID, Learner: p.IsLearner, Started: m.Name != "", Heard: c.heard(m.ID), Match: p.Match}
		if ticks, reached := c.reached(m.ID); reached {
			peer.Connected = ticks
		}
		v.Peers = append(v.Peers, peer)
	})
	return v
}

func (c *Core) heard(id proto.MemberID) bool {
	_, heard := c.catchUp.expected[id]
	return heard
}

// ProposeDecision proposes a promotion or removal that the promotion planner has decided on. The change passes the
// same checks as an operator's change.
func (c *Core) ProposeDecision(d promotion.Decision, response proto.Answer) {
	ch := MemberChange{ID: d.Member, Kind: raftpb.ConfChangeRemoveNode, DecidedOn: c.members}
	context := []byte(membership.PendingReplacementContext)
	if d.Action != promotion.RemoveDead {
		ch.Kind, ch.Promotes, context = raftpb.ConfChangeAddNode, true, membership.EncodePromotion(d.Member)
	}
	m := ch.Proposal(c.cfg.NextID(), context, response)
	m.Term = c.term
	c.onPropose(m)
}

// outdated reports whether m is an automatic membership change that was decided on facts that may have changed while
// m waited to be passed to raft.
func (c *Core) outdated(m *Propose) bool {
	ch := m.change
	return ch.DecidedOn != nil && (!c.leads() || m.Term != c.term || m.since != c.now || ch.DecidedOn != c.members ||
		ch.Kind == raftpb.ConfChangeRemoveNode && c.heard(ch.ID))
}

// The messages for the automatic promotion of learners. They are sent in lane Control, and never dropped.
type (
	// LearnerAnswered is the result of an AskLearner. At most one per learner is outstanding.
	LearnerAnswered struct {
		Question promotion.Question
		Policy   proto.LearnerPolicy
	}
	// DecisionEnded is the outcome of an automatic membership change.
	DecisionEnded struct {
		Decision promotion.Decision
		Err      error
	}
)

func (*LearnerAnswered) raftMessage() {}
func (*DecisionEnded) raftMessage()   {}
