package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/rafterr"
)

// learnerReadyPart is how much of the leader's log a learner must have before it may vote. etcd's number.
const learnerReadyPart = 0.9

// reconfiguration are the conf changes that this member was asked for. Raft replaces a conf change, without a word, by
// an empty entry while another one is not applied, and its proposer would wait for the request timeout. So they go to
// raft one at a time, each when raft is known to take it. They are among the pending proposals, too, which owe their
// answers: here is only their order.
type reconfiguration struct {
	// waiting are those that raft has not been given, in the order in which they came, and so in that of their ends.
	waiting []*Propose
	// given is the one that raft was given last.
	given *Propose
	// last is the index up to which this member's log may hold conf changes that are not applied: that of the last one in
	// it, or where it ended when this member was elected, as the leader before may have left one.
	last uint64
	// sharedUpTo is where the log ended at the last change: a voter that left with it may have acknowledged that much.
	sharedUpTo uint64
	// forwarded says that another member's has come in this turn, and is not in the log yet.
	forwarded bool
}

// forget drops those that have timed out.
func (r *reconfiguration) forget() {
	for len(r.waiting) > 0 && r.waiting[0].done {
		r.waiting[0] = nil
		r.waiting = r.waiting[1:]
	}
}

// onChangeMembers takes a change of the membership or refuses it.
func (c *Core) onChangeMembers(m *Propose) {
	err := c.changeError(m.change, c.cfg.Strict)
	switch {
	case err != nil:
		c.refuse(m, err)
	case len(c.changes.waiting) >= limits.ConfChangesWaitingMax:
		c.refuse(m, rafterr.ErrTooManyRequests)
	default:
		c.proposals.keep(m, c.now, c.now+c.cfg.RequestTicks)
		c.changes.waiting = append(c.changes.waiting, m)
	}
}

// queueChange puts the next change among the proposals that raft is given in this turn, if raft will take it. What it
// was checked against when it came may have changed since.
func (c *Core) queueChange() {
	for len(c.changes.waiting) > 0 && c.mayChange() {
		m := c.changes.waiting[0]
		c.changes.waiting[0] = nil
		c.changes.waiting = c.changes.waiting[1:]
		if m.abandoned() {
			c.dropAbandoned(m)
			continue
		}
		err := c.changeError(m.change, c.cfg.Strict)
		if c.outdated(m) {
			err = errDecisionOutdated
		}
		if err == nil && c.leads() {
			err = c.refusedAtApply(m.change)
		}
		if err == nil {
			err = c.roomError(m)
		}
		if err != nil {
			c.fail(m, err)
			continue
		}
		m.data = membership.WithLearnerFlag(c.members, m.data)
		m.Entry.Data = m.data
		if !c.cfg.Strict && !c.leads() {
			m.Entry.Index = new(uint64(uncheckedMark))
		}
		c.changes.given = m
		c.proposals.queue(m)
	}
}

// mayChange reports whether raft takes a conf change now, as far as this member can know.
func (c *Core) mayChange() bool {
	r := &c.changes
	switch {
	case c.leader == 0, r.given != nil && !r.given.done, len(c.applies.confs) > 0, r.forwarded:
		return false
	case c.leads():
		return c.applies.released >= r.last
	}
	return true // the leader decides, and the timeout answers what it drops
}

// noteConfEntries remembers where the last conf change of the log is.
func (c *Core) noteConfEntries(entries []*raftpb.Entry) {
	for _, e := range entries {
		if logentry.IsConfChange(e) {
			c.changes.last = e.GetIndex()
		}
	}
}

// changeError is why a change is not proposed, nil when it may be. These are the checks that no member repeats at
// apply, because they depend on who is reached: a leader makes them in the turn in which the change goes to raft.
func (c *Core) changeError(ch *MemberChange, strict bool) error {
	switch {
	case ch.Promotes:
		return c.promotionError(ch.ID, strict)
	case ch.Kind == raftpb.ConfChangeRemoveNode:
		return c.removalError(ch, strict)
	case !strict:
		return nil
	case ch.votes() && !startedEnough(c.started(), c.voters()+1, true):
		return rafterr.ErrNotEnoughStarted
	case ch.Kind != raftpb.ConfChangeUpdateNode && !c.healthyToAdd(ch):
		return rafterr.ErrUnhealthy
	}
	return nil
}

// refusedAtApply is why apply would refuse a change, nil when it would not. A leader knows, as no other change is under
// way. Such a change would be in the log for nothing, and worse: etcd, when it starts again, takes what an update was
// refused.
func (c *Core) refusedAtApply(ch *MemberChange) error {
	_, err := membership.ValidateConfChange(c.members, ch.entry, c.cfg.LearnersMax)
	return err
}

// promotionError checks a promotion: the learner must have nearly all of the log, which the leader knows, and enough
// members that have started must remain.
func (c *Core) promotionError(id proto.MemberID, strict bool) error {
	switch {
	case c.leader == 0:
		return nil // it waits for a leader
	case !c.leads():
		return rafterr.ErrNotLeader
	}
	known, match, own := false, uint64(0), uint64(0)
	c.node.WithProgress(func(of uint64, _ raft.ProgressType, p tracker.Progress) {
		if of == uint64(id) {
			known, match = true, p.Match
		}
		if of == uint64(c.cfg.Member) {
			own = p.Match
		}
	})
	switch {
	case !known:
		return rafterr.ErrMemberNotFound
	case float64(match) < float64(own)*learnerReadyPart:
		return rafterr.ErrLearnerNotReady
	case strict && !startedEnough(c.started()+1, c.voters()+1, false): // it has, or it would not be in sync
		return rafterr.ErrNotEnoughStarted
	}
	return nil
}

// removalError checks a removal. Who leaves must not take the quorum along; a member that is not reached is no part of
// it. The last voter cannot go at all: there would be nobody to be a cluster, and etcd, without the strict checks, ends
// over it at every start.
func (c *Core) removalError(ch *MemberChange, strict bool) error {
	m := c.members.Member(ch.ID)
	voter := m != nil && !m.IsLearner
	if voter && c.voters() == 1 {
		return rafterr.ErrNotEnoughStarted
	}
	if !strict || m != nil && m.IsLearner {
		return nil
	}
	started, voters := c.started(), c.voters()
	if voter {
		voters--
		if m.Name != "" {
			started--
		}
	}
	if !startedEnough(started, voters, false) {
		return rafterr.ErrNotEnoughStarted
	}
	if _, reached := c.reached(ch.ID); ch.ID != c.cfg.Member && !reached {
		return nil
	}
	if c.connected(ch)-1 < quorum(c.voters()-1) {
		return rafterr.ErrUnhealthy
	}
	return nil
}

// healthyToAdd reports whether the quorum after one more member, which is not there yet, is reached now. The second
// member of a cluster is let in: it could never have two before. A learner leaves the quorum as it is.
func (c *Core) healthyToAdd(ch *MemberChange) bool {
	if !ch.votes() {
		return c.connected(ch) >= quorum(c.voters())
	}
	return c.voters() == 1 || c.connected(ch) >= quorum(c.voters()+1)
}

// startedEnough reports whether so many of so many voters are a quorum. grows says that a single one may take in a
// second.
func startedEnough(started, voters int, grows bool) bool {
	return grows && started == 1 && voters == 2 || started >= quorum(voters)
}

func quorum(voters int) int { return voters/2 + 1 }

// voters is the number of members with a vote, and started how many of them have told their names.
func (c *Core) voters() int { return len(c.members.Members) - membership.Learners(c.members) }

func (c *Core) started() (n int) {
	for i := range c.members.Members {
		if m := &c.members.Members[i]; !m.IsLearner && m.Name != "" {
			n++
		}
	}
	return n
}

// connected is the number of voters, this member included, that have been reached for a while without a break.
//
// For a forwarded change, every voter that is reached now counts. The proposer has already checked that its own links
// are steady, and the links of a leader that has just restarted are all new.
func (c *Core) connected(ch *MemberChange) (n int) {
	steadyTicks := c.cfg.HealthTicks
	if ch.forwarded {
		steadyTicks = 0
	}
	for i := range c.members.Members {
		m := &c.members.Members[i]
		if m.IsLearner {
			continue
		}
		if since, reached := c.reached(m.ID); m.ID == c.cfg.Member || reached && since >= steadyTicks {
			n++
		}
	}
	return n
}

// reached is for how many ticks another member has been reached without a break, and whether it is reached now.
func (c *Core) reached(id proto.MemberID) (ticks int, now bool) {
	if c.cfg.Reached == nil {
		return 0, false
	}
	return c.cfg.Reached(id)
}

// MemberChange is what a proposed conf change does, as far as raft's turn has to know.
type MemberChange struct {
	Kind raftpb.ConfChangeType
	ID   proto.MemberID
	// Promotes says that an addition gives a learner a vote.
	Promotes bool
	// forwarded is set if another member has checked the change and proposed it.
	forwarded bool
	// entry is the conf change itself.
	entry *raftpb.ConfChange
	// DecidedOn is the membership on which the leader based an automatic change; nil for a requested one.
	DecidedOn *proto.Membership
}

// votes reports whether the change adds a member that votes at once.
func (ch *MemberChange) votes() bool { return ch.Kind == raftpb.ConfChangeAddNode && !ch.Promotes }

// Proposal encodes the change with its request ID and context.
func (ch *MemberChange) Proposal(id uint64, payload []byte, answer proto.Answer) *Propose {
	ch.entry = &raftpb.ConfChange{Id: &id, Type: ch.Kind.Enum(), NodeId: new(uint64(ch.ID)), Context: payload}
	data, err := pb.Marshal(ch.entry)
	actors.Must(err == nil, "a conf change cannot be encoded: %v", err)
	entry := &raftpb.Entry{Type: raftpb.EntryConfChange.Enum(), Data: data}
	return &Propose{ID: id, Entry: entry, Answer: answer, change: ch}
}
