package raftactor

import (
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	pb "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/promotion"
)

// vacancyContext marks the removal of a voter that a standby is to replace, so that a later leader can finish the
// replacement. etcd does not read the context of a removal.
const vacancyContext = `{"replaceWithStandby":true}`

var errDecisionOutdated = errors.New("the cluster changed before the decision could be proposed")

// learnerView is what the promotion planner needs to know. It is empty unless this member leads and has learners.
func (c *core) learnerView() promotion.View {
	if len(c.conf.GetLearners()) == 0 || !c.leads() || c.publishedTerm != c.term || c.stalled() {
		return promotion.View{}
	}
	v := promotion.View{
		Term: c.term, Commit: c.hard.GetCommit(),
		// A snapshot may hide later changes.
		Vacancy: c.changes.vacancy > c.restored,
		Busy:    !c.mayChange() || len(c.changes.waiting) > 0 || c.node.BasicStatus().LeadTransferee != raft.None,
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		m := c.members.Member(proto.MemberID(id))
		if m == nil || m.ID == c.cfg.member {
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

func (c *core) heard(id proto.MemberID) bool {
	_, heard := c.catchUp.expected[id]
	return heard
}

// proposeDecision proposes an automatic change. It passes the same checks as an operator's.
func (c *core) proposeDecision(d promotion.Decision, answer proto.Answer) {
	ch := memberChange{id: d.Member, kind: raftpb.ConfChangeRemoveNode, decidedOn: c.members}
	context := []byte(vacancyContext)
	if d.Action != promotion.RemoveDead {
		ch.kind, ch.promotes, context = raftpb.ConfChangeAddNode, true, membership.EncodePromotion(d.Member)
	}
	m := ch.proposal(c.cfg.nextID(), context, answer)
	m.term = c.term
	c.onPropose(m)
}

// outdated reports whether an automatic change has lost its grounds while it waited for raft.
func (c *core) outdated(m *propose) bool {
	ch := m.change
	return ch.decidedOn != nil && (!c.leads() || m.term != c.term || m.since != c.now || ch.decidedOn != c.members ||
		ch.kind == raftpb.ConfChangeRemoveNode && c.heard(ch.id))
}

// noteVacancy follows the applied membership changes. Any change ends a vacancy: it either fills it, or shows that an
// operator has taken over.
func (c *core) noteVacancy(index proto.Index, change *raftpb.ConfChange) {
	switch {
	case change.GetNodeId() == raft.None: // refused at apply
	case change.GetType() == raftpb.ConfChangeRemoveNode && string(change.GetContext()) == vacancyContext:
		c.changes.vacancy = index
	default:
		c.changes.vacancy = 0
	}
}

// recoverVacancy reads the entries of the WAL that were applied before this start.
func (c *core) recoverVacancy(entries []*raftpb.Entry) {
	for _, e := range entries {
		if index := proto.Index(e.GetIndex()); logentry.IsConfChange(e) && index <= c.cfg.appliedAtStart {
			var change raftpb.ConfChange
			if pb.Unmarshal(e.GetData(), &change) == nil {
				c.noteVacancy(index, &change)
			}
		}
	}
}

// The promoter's messages. Lane Control; never dropped.
type (
	// learnerAnswered is the result of an AskLearner. At most one per learner is outstanding.
	learnerAnswered struct {
		question promotion.Question
		policy   proto.LearnerPolicy
	}
	// decisionEnded is the outcome of an automatic membership change.
	decisionEnded struct {
		decision promotion.Decision
		err      error
	}
)

func (*learnerAnswered) raftMessage() {}
func (*decisionEnded) raftMessage()   {}

// Size is a fixed share.
func (*learnerAnswered) Size() int { return limits.MessageOverheadBytes }
func (*decisionEnded) Size() int   { return limits.MessageOverheadBytes }
