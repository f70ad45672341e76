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
	// FailoverPauseElections is the least number of election timeouts between two early elections that a member begins
	// because the leader's process is reported gone (PeerDown). It limits the harm of a flapping proxy in front of a
	// healthy leader.
	FailoverPauseElections = 10
	// FailoverUnitsPerTick sets the unit of the failover delays below to a tenth of a heartbeat interval. Operators tune
	// that interval to the round-trip time.
	FailoverUnitsPerTick = 10
	// failoverFirstDelay is the wait between the report that the leader's process is gone (PeerDown) and the first
	// campaign, in tenths of a heartbeat interval. It lets the other followers notice the loss of the leader too, because
	// they ignore pre-votes until they have.
	failoverFirstDelay = 1
	// failoverSilenceDelay is the wait, of one tick, between the election timeout for an unresponsive leader and the first
	// campaign. Followers count that timeout in whole ticks, and the first tick may come right after the leader's last
	// message. So the count can be up to one tick ahead of the real time.
	failoverSilenceDelay = FailoverUnitsPerTick
	// failoverStagger separates the campaigns of two members. Simultaneous campaigns would split the vote.
	failoverStagger = 5
	// failoverYield is how long a member postpones its own campaign once it supports another member's campaign.
	failoverYield = 30
)

// failover is the state of a fast election, in which the voters campaign one after the other in the order of their IDs.
// It needs Config.FastFailover. A failover begins when the leader's process is reported gone, but for that reason at
// most once in FailoverPauseElections election timeouts. A failover also begins when the leader has sent nothing for
// the election timeout, or for two timeouts after repeated pauses of leaders (electionbackoff.go).
//
// A failover only shortens the wait. Each campaign is an ordinary pre-vote, and followers that still get messages
// from the leader ignore it.
type failover struct {
	// leader is the sender of the last append or heartbeat, and heardIn is that message's term. silence counts the ticks
	// since that message.
	leader  proto.MemberID
	heardIn proto.Term
	silence int
	// extra is how many ticks beyond the election timeout this member waits for the leader (electionbackoff.go).
	extra int
	// reportedDown means that the leader has been reported down since its last message.
	reportedDown bool

	// term is the term of the lost leader, or 0 while there is no failover.
	term proto.Term
	// until is the tick at which the campaigns end and raft's own election timer takes over. next is the earliest tick
	// at which another PeerDown may begin a failover.
	until, next int
	// turn is the number of the newest campaign timer. A CampaignTurn with another number is ignored.
	turn int
	// stagger is how much later this member campaigns than the connected voter with the lowest ID.
	stagger int
	// supported is the member whose campaign this member supports until its own next campaign, or 0.
	supported uint64
	// inDoubt are the proposals that were forwarded to a leader that is down, and that cannot safely be proposed again.
	inDoubt []*Propose
}

type (
	// PeerDown reports that a member's process is gone. It is sent in lane Control, and may be dropped.
	PeerDown struct{ ID proto.MemberID }
	// CampaignTurn is sent by the timer of an ArmCampaign, when it is this member's turn to campaign.
	CampaignTurn struct{ Turn int }

	// ArmCampaign asks for a CampaignTurn after Delay/FailoverUnitsPerTick ticks.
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

// hear is called with each peer message that is passed to raft. An append or a heartbeat resets the count of ticks
// without a leader, unless its term is outdated. If it comes from the leader that was thought lost, it also ends the
// failover, the fast election that was to replace that leader.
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

// countSilence counts one tick without a message from the leader. With Config.FastFailover, it begins a failover, a
// fast election, when the count reaches the election timeout and the term has not changed. After repeated pauses of
// leaders, that timeout is doubled (electionbackoff.go). From the timeout on, raft responds to pre-votes, and would
// itself campaign at a random time within one more timeout. The failover campaigns at the beginning of that period. So
// it never campaigns earlier than raft could, which makes it safe for leases under any leader, etcd included.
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

// beginFailover schedules this member's first campaign. The connected voters take turns in the order of their IDs.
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

// failingOver reports whether a failover is in progress: the lost leader has not come back, no election has raised
// the term, and failover.until has not been reached.
func (c *Core) failingOver() bool {
	if c.failover.term == 0 || c.now >= c.failover.until {
		return false
	}
	status := c.node.BasicStatus()
	return proto.Term(status.GetTerm()) == c.failover.term
}

// onCampaignTurn runs when it is this member's turn in a failover, in which the voters campaign one after the other. It
// does nothing if the failover is over or a newer timer has been set. Otherwise it starts a pre-vote, unless this
// member is a learner or its disk is unresponsive. It also schedules another attempt for when all other voters have had
// their turn, because peers ignore a pre-vote that comes too early.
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

// admitPreVote reports whether a pre-vote request or response may be passed to raft. Raft grants any number of
// pre-votes, so two members could both win theirs, and then split the real vote. During a failover, the fast election
// after the loss of a leader, this member therefore supports one campaign at a time, and gives up its own campaign for
// it. It supports only a candidate whose log is at least as up to date as its own. If two members with equal logs
// campaign at once, the lower ID wins.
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

// spareUndelivered removes the proposals from inDoubt that the transport has returned. They provably never reached
// the lost leader, and are proposed again.
func (f *failover) spareUndelivered() {
	f.inDoubt = slices.DeleteFunc(f.inDoubt, func(m *Propose) bool { return m.Entry != nil })
}

// endFailover ends the failover, the fast election after the loss of a leader, once an entry of a later term is applied
// or all of failover.inDoubt have timed out. Those are the proposals that were forwarded to the lost leader and cannot
// safely be proposed again. In the first case it fails them, so that their clients need not wait for the request
// timeout. The outcome of those proposals is unknown: if the old leader is alive after all, it may still forward them
// to the new leader.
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
