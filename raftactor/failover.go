package raftactor

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
)

const (
	// failoverPauseElections is the number of election timeouts between two fast failovers of one member. It limits what
	// a flapping proxy in front of a living leader can cost.
	failoverPauseElections = 10
	// Delays are in tenths of a heartbeat interval, which operators tune to the round-trip time.
	failoverUnitsPerTick = 10
	// failoverFirstDelay lets the other followers notice too; until then they ignore pre-votes.
	failoverFirstDelay = 1
	// failoverStagger separates the campaigns of two members, which would split the vote.
	failoverStagger = 5
	// failoverYield is the time left to another member's campaign.
	failoverYield = 30
)

// failover is the state of an election that began because the leader's process is gone.
//
// It only shortens the wait: the campaign is an ordinary pre-vote, which followers that still hear the leader ignore.
type failover struct {
	// term is the lost leader's, and 0 while there is no failover.
	term proto.Term
	// until is the tick at which raft's own timer takes over, and next the earliest tick of another failover.
	until, next int
	// turn identifies the timer that counts.
	turn int
	// stagger is this member's delay behind the first in rank.
	stagger int
	// supported is the member that this one has yielded to until its own next turn, or 0.
	supported uint64
	// orphans are the proposals that were forwarded to the lost leader.
	orphans []*propose
}

type (
	// peerDown says that a member's process is gone. Lane Control; may be dropped.
	peerDown struct{ id proto.MemberID }
	// campaignTurn is the timer of a failover.
	campaignTurn struct{ turn int }

	// armCampaign asks for a campaignTurn after a delay.
	armCampaign struct{ turn, delay int }
	// noteFailover logs and counts the beginning of a failover.
	noteFailover struct{ leader proto.MemberID }
)

func (*peerDown) raftMessage()     {}
func (*campaignTurn) raftMessage() {}
func (*peerDown) Size() int        { return limits.MessageOverheadBytes }
func (*campaignTurn) Size() int    { return limits.MessageOverheadBytes }
func (armCampaign) effect()        {}
func (noteFailover) effect()       {}

func (c *core) onPeerDown(id proto.MemberID) {
	f, status := &c.failover, c.node.BasicStatus()
	if !c.cfg.fastFailover || c.now < f.next || status.RaftState != raft.StateFollower || status.Lead != uint64(id) {
		return
	}
	_ = c.node.ForgetLeader() // a local message has no error
	*f = failover{term: proto.Term(status.GetTerm()), turn: f.turn,
		until: c.now + c.cfg.electionTicks, next: c.now + failoverPauseElections*c.cfg.electionTicks}
	for _, m := range c.proposals.order[c.proposals.head:] {
		if !m.done && m.entry == nil {
			f.orphans = append(f.orphans, m)
		}
	}
	c.emit(noteFailover{id})
	for _, voter := range c.conf.GetVoters() {
		if other := proto.MemberID(voter); other < c.cfg.member && other != id && !c.gone(other) {
			f.stagger += failoverStagger
		}
	}
	c.campaignAfter(failoverFirstDelay + f.stagger)
}

func (c *core) campaignAfter(delay int) {
	c.failover.turn++
	c.emit(armCampaign{turn: c.failover.turn, delay: delay * c.cfg.heartbeatTicks})
}

// failingOver reports whether the lost leader has neither come back nor has a real election begun.
func (c *core) failingOver() bool {
	if c.failover.term == 0 || c.now >= c.failover.until {
		return false
	}
	status := c.node.BasicStatus()
	return status.Lead == raft.None && proto.Term(status.GetTerm()) == c.failover.term
}

// onCampaignTurn campaigns, and again when all others have had their turn: a pre-vote that came early got no answer.
func (c *core) onCampaignTurn(turn int) {
	if turn != c.failover.turn || !c.failingOver() {
		return
	}
	c.failover.supported = 0
	if c.diskSilence() < c.cfg.electionTicks && !c.isLearner() {
		_ = c.node.Campaign() // a local message has no error
	}
	c.campaignAfter(max(1, len(c.conf.GetVoters())-1) * failoverStagger)
}

// admitPreVote keeps two campaigns of a failover apart. Raft grants any number of pre-votes, and two winners would
// split the real vote, so this member supports one campaign at a time and gives up its own for it. If both are under
// way with equal logs, the lower ID wins.
func (c *core) admitPreVote(m *raftpb.Message) bool {
	if !c.failingOver() {
		return true
	}
	f := &c.failover
	switch {
	case m.GetType() == raftpb.MsgPreVoteResp:
		return f.supported == 0
	case f.supported != 0:
		return f.supported == m.GetFrom()
	}
	last := c.log.last()
	switch order := cmp.Or(cmp.Compare(proto.Term(m.GetLogTerm()), c.termAt(proto.Index(last))),
		cmp.Compare(m.GetIndex(), last)); {
	case order == 0 && proto.MemberID(m.GetFrom()) > c.cfg.member &&
		c.node.BasicStatus().RaftState == raft.StatePreCandidate:
		return false
	case order >= 0:
		f.supported = m.GetFrom()
		c.campaignAfter(failoverYield + f.stagger)
	}
	return true
}

// spareUndelivered keeps the proposals that provably never reached the lost leader: they are proposed again.
func (f *failover) spareUndelivered() {
	f.orphans = slices.DeleteFunc(f.orphans, func(m *propose) bool { return m.entry != nil })
}

// endFailover answers the orphans once the successor's first entry is applied, which saves their clients the request
// timeout. Their outcome is unknown: a leader that is alive after all may still pass them on.
func (c *core) endFailover() {
	f := &c.failover
	switch {
	case f.term == 0:
		return
	case c.publishedTerm > f.term:
		for _, m := range f.orphans {
			if !m.done {
				c.fail(m, ErrTimeoutLeaderFail)
			}
		}
	case c.term == f.term && c.leader != 0, c.now >= f.until+c.cfg.requestTicks:
		// The leader is back, or all orphans have timed out.
	default:
		return
	}
	f.term, f.orphans = 0, nil
}
