package raftcore

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/rafterr"
)

const (
	// FailoverPauseElections is the number of election timeouts between two fast failovers of one member. It limits what
	// a flapping proxy in front of a living leader can cost.
	FailoverPauseElections = 10
	// FailoverUnitsPerTick puts delays in tenths of a heartbeat interval, which operators tune to the round-trip time.
	FailoverUnitsPerTick = 10
	// failoverFirstDelay lets the other followers notice too; until then they ignore pre-votes.
	failoverFirstDelay = 1
	// failoverSilenceDelay is one tick. The first tick of a silence comes early by up to that much, on every follower.
	failoverSilenceDelay = FailoverUnitsPerTick
	// failoverStagger separates the campaigns of two members, which would split the vote.
	failoverStagger = 5
	// failoverYield is the time left to another member's campaign.
	failoverYield = 30
)

// failover is the state of a ranked campaign, which begins when the leader's process is gone, or when the leader has
// been silent for the election timeout.
//
// It only shortens the wait: the campaign is an ordinary pre-vote, which followers that still hear the leader ignore.
type failover struct {
	// leader was heard last, in heardIn, and silence ticks ago.
	leader  proto.MemberID
	heardIn proto.Term
	silence int
	// extra is how much longer than the election timeout this silence may last (electionbackoff.go).
	extra int
	// reportedDown says that the leader has been reported down since.
	reportedDown bool

	// term is the lost leader's, and 0 while there is no failover.
	term proto.Term
	// until is the tick at which raft's own timer takes over, and next the earliest tick at which another report counts.
	until, next int
	// turn identifies the timer that counts.
	turn int
	// stagger is this member's delay behind the first in rank.
	stagger int
	// supported is the member that this one has yielded to until its own next turn, or 0.
	supported uint64
	// inDoubt are the proposals that were forwarded to a leader that is down, and cannot be repeated.
	inDoubt []*Propose
}

type (
	// PeerDown says that a member's process is gone. Lane Control; may be dropped.
	PeerDown struct{ ID proto.MemberID }
	// CampaignTurn is the timer of a failover.
	CampaignTurn struct{ Turn int }

	// ArmCampaign asks for a CampaignTurn after a delay.
	ArmCampaign struct{ Turn, Delay int }
	// NoteFailover logs and counts the beginning of a failover.
	NoteFailover struct{ Leader proto.MemberID }
)

func (*PeerDown) raftMessage()     {}
func (*CampaignTurn) raftMessage() {}

func (ArmCampaign) effect()  {}
func (NoteFailover) effect() {}

func (c *Core) onPeerDown(id proto.MemberID) {
	f, status := &c.failover, c.node.BasicStatus()
	if !c.cfg.FastFailover || status.RaftState != raft.StateFollower || status.Lead != uint64(id) {
		return
	}
	c.endElectionBackoff()
	if c.now < f.next {
		return
	}
	_ = c.node.ForgetLeader() // a local message has no error
	f.next = c.now + FailoverPauseElections*c.cfg.ElectionTicks
	f.inDoubt = nil
	for _, m := range c.proposals.order[c.proposals.head:] {
		if !m.done && m.Entry == nil && m.attemptTerm == 0 {
			f.inDoubt = append(f.inDoubt, m)
		}
	}
	c.emit(NoteFailover{id})
	c.beginFailover(id, proto.Term(status.GetTerm()), failoverFirstDelay)
}

// hear takes each message that raft is given. One from the lost leader ends the failover.
func (f *failover) hear(m *raftpb.Message, extra int) {
	term := proto.Term(m.GetTerm())
	if !fromLeader(m) || term < f.heardIn {
		return
	}
	f.leader, f.heardIn = proto.MemberID(m.GetFrom()), term
	f.silence = 0
	f.extra = extra
	f.reportedDown = false
	if term == f.term {
		f.end()
	}
}

// countSilence runs for each tick. At the election timeout raft begins to answer pre-votes, and would
// campaign at a random time within another timeout. The ranked campaign takes the beginning of that time. It is never
// earlier than raft's could be, so it is safe for leases under any leader, etcd included.
func (c *Core) countSilence() {
	f := &c.failover
	f.silence++
	if !c.cfg.FastFailover || f.heardIn == 0 || f.silence < c.cfg.ElectionTicks {
		return
	}
	if status := c.node.BasicStatus(); proto.Term(status.GetTerm()) != f.heardIn {
		return
	}
	if f.silence == c.cfg.ElectionTicks && !f.reportedDown {
		c.suspectLeader(f.leader)
	}
	if f.silence == c.cfg.ElectionTicks+f.extra {
		c.beginFailover(f.leader, f.heardIn, failoverSilenceDelay)
	}
}

// beginFailover arms this member's first campaign. The connected voters take turns in the order of their IDs.
func (c *Core) beginFailover(lost proto.MemberID, term proto.Term, delay int) {
	f := &c.failover
	f.term = term
	f.until = c.now + c.cfg.ElectionTicks
	f.stagger, f.supported = 0, 0
	for _, voter := range c.conf.GetVoters() {
		if other := proto.MemberID(voter); other < c.cfg.Member && other != lost && !c.gone(other) {
			f.stagger += failoverStagger
		}
	}
	c.campaignAfter(delay + f.stagger)
}

func (f *failover) end() { f.term, f.inDoubt = 0, nil }

func (c *Core) campaignAfter(delay int) {
	c.failover.turn++
	c.emit(ArmCampaign{Turn: c.failover.turn, Delay: delay * c.cfg.HeartbeatTicks})
}

// failingOver reports whether the lost leader has neither come back nor has a real election begun.
func (c *Core) failingOver() bool {
	if c.failover.term == 0 || c.now >= c.failover.until {
		return false
	}
	status := c.node.BasicStatus()
	return proto.Term(status.GetTerm()) == c.failover.term
}

// onCampaignTurn campaigns, and again when all others have had their turn: a pre-vote that came early got no answer.
func (c *Core) onCampaignTurn(turn int) {
	if turn != c.failover.turn || !c.failingOver() {
		return
	}
	c.failover.supported = 0
	if c.diskSilence() < c.cfg.ElectionTicks && !c.isLearner() {
		_ = c.node.Campaign() // a local message has no error
	}
	c.campaignAfter(max(1, len(c.conf.GetVoters())-1) * failoverStagger)
}

// admitPreVote keeps two campaigns of a failover apart. Raft grants any number of pre-votes, and two winners would
// split the real vote, so this member supports one campaign at a time and gives up its own for it. If both are under
// way with equal logs, the lower ID wins.
func (c *Core) admitPreVote(m *raftpb.Message) bool {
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
	case order == 0 && proto.MemberID(m.GetFrom()) > c.cfg.Member &&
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
	f.inDoubt = slices.DeleteFunc(f.inDoubt, func(m *Propose) bool { return m.Entry != nil })
}

// endFailover answers the proposals in doubt once the successor's first entry is applied, which saves their clients the
// request timeout. Their outcome is unknown: a leader that is alive after all may still pass them on.
func (c *Core) endFailover() {
	f := &c.failover
	switch {
	case f.term == 0:
		return
	case c.publishedTerm > f.term:
		for _, m := range f.inDoubt {
			if !m.done {
				c.fail(m, rafterr.ErrTimeoutLeaderFail)
			}
		}
	case c.now >= f.until+c.cfg.RequestTicks:
		// All proposals in doubt have timed out.
	default:
		return
	}
	f.end()
}
