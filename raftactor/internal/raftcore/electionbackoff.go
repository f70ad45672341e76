package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Each election restarts the TTL of every lease. Under overload, every leader may keep pausing for a little more than
// the election timeout. Fast elections (failover.go) would then keep a dead client's lease alive for ever. So a member
// that has counted two short silences of a leader backs off: it waits for two election timeouts before it campaigns,
// which is the longest that etcd waits. Without Config.FastFailover, no silences are counted.
//
// A silence is a time without messages from the leader. It is short if it reaches one election timeout, but a message
// from that leader arrives within two.
//
//	event                                                    count of short silences
//	a short silence that ends in an election                 plus one
//	a short silence without an election                      plus one if the member already backs off
//	this member is replaced as the leader, not by transfer   plus one, or set to one if it was backing off
//	a longer silence, or the leader's process is gone        set to zero
//	a transfer of leadership                                 set to zero
//	backoffElections without a short silence                 set to zero
//
// Suppose the leader m1 pauses, and m2 takes over. m1 wakes and sends a message to m3, which would otherwise get none
// from m1. All three members have now counted one short silence. After m2's pause they have counted two, and the
// third pause causes no election.
//
// A silence without an election restarts no lease, and may be the follower's own fault. So it never starts a
// back-off.
//
// A follower that backs off also withholds ticks from raft during the first election timeout of a silence. Raft's
// random timer therefore cannot fire early, and raft ignores the pre-votes of members that do not back off. The
// back-off does not apply to a leader whose process is reported down.

const (
	// shortSilencesMax is the number of short silences at which a member backs off. It is 2 because a single silence
	// must not slow the next failover.
	shortSilencesMax = 2
	// backoffElections is for how many election timeouts a short silence is remembered. That is a pause in the leader's
	// messages of one to two election timeouts, and repeated ones make a member wait longer before it campaigns. The
	// period is long because leader pauses that are minutes apart still keep a lease alive whose TTL is minutes.
	backoffElections = 600
)

// electionBackoff tracks the times in which this member got no message from its leader. Times are in ticks.
type electionBackoff struct {
	// count is the number of short silences, and countedAt is when the last of them was counted.
	count, countedAt int
	// silent is the leader that has sent nothing for an election timeout, or 0. silentIn is the term in which it led.
	// returned is set if a message from that leader has arrived by the tick shortUntil.
	silent     proto.MemberID
	silentIn   proto.Term
	shortUntil int
	returned   bool
	// led means that the last known leader is this member.
	led bool
}

// NoteElectionBackoff logs that this member has begun to wait two election timeouts for an unresponsive leader.
type NoteElectionBackoff struct{}

func (NoteElectionBackoff) effect() {}

func (p *electionBackoff) active() bool { return p.count >= shortSilencesMax }

// extraSilence returns how many ticks beyond the election timeout this member waits for an unresponsive leader.
func (c *Core) extraSilence() int {
	if c.patience.active() {
		return c.cfg.ElectionTicks
	}
	return 0
}

// withholdsTick reports whether the next tick must be kept from raft, to delay raft's election timer during a
// back-off.
func (c *Core) withholdsTick() bool {
	f := &c.failover
	if f.silence >= f.extra {
		return false
	}
	status := c.node.BasicStatus()
	return status.RaftState == raft.StateFollower && proto.MemberID(status.Lead) == f.leader
}

// suspectLeader records that the leader has sent nothing for an election timeout. The silence is short if a message
// from that leader arrives within one more election timeout.
func (c *Core) suspectLeader(id proto.MemberID) {
	p := &c.patience
	p.silent = id
	p.silentIn = c.failover.heardIn
	p.shortUntil = c.now + c.cfg.ElectionTicks
	p.returned = false
}

// hearSuspect is called with each peer message that is passed to raft. It watches for a message from a leader that has
// been unresponsive for one to two election timeouts. Any such message shows that this leader only paused, and may
// arrive before or after the election. The pause is counted (electionBackoff.count) once that leader is back, and
// either the term has risen or earlier pauses already make this member delay its campaigns.
func (c *Core) hearSuspect(m *raftpb.Message) {
	p := &c.patience
	if p.silent == 0 {
		return
	}
	p.returned = p.returned || p.silent == proto.MemberID(m.GetFrom())
	status := c.node.BasicStatus()
	if p.returned && (p.active() || proto.Term(status.GetTerm()) > p.silentIn) {
		p.silent = 0
		c.countShortSilence()
	}
}

func (c *Core) countShortSilence() {
	p := &c.patience
	p.count++
	p.countedAt = c.now
	if p.count == shortSilencesMax {
		c.emit(NoteElectionBackoff{})
	}
}

// endElectionBackoff resets the back-off when the leader's process is reported down. The leader's silence does not
// count as a short one, even if the process restarts quickly.
func (c *Core) endElectionBackoff() {
	c.patience = electionBackoff{}
	f := &c.failover
	f.reportedDown = true
	f.extra = min(f.extra, f.silence) // keep only the ticks that were already withheld from raft
}

// ageElectionBackoff runs once for each Tick message. It resets the count of short silences after a long silence, and
// after backoffElections election timeouts without a short silence.
func (c *Core) ageElectionBackoff() {
	p := &c.patience
	if p.silent != 0 && c.now > p.shortUntil {
		p.silent = 0
		if !p.returned {
			p.count = 0
		}
	}
	if c.now-p.countedAt >= backoffElections*c.cfg.ElectionTicks {
		p.count = 0
	}
}

// noteSuccessor runs when a leader becomes known. If the new leader has replaced this member other than by a transfer,
// and Config.FastFailover is set, this member counts a short silence. That is a brief pause of a leader, and repeated
// ones make members delay their campaigns. This member also sends the remaining voters a heartbeat response, so that
// they see it alive and count the silence too. Raft ignores that message on a follower.
func (c *Core) noteSuccessor(leader proto.MemberID) {
	replaced := c.patience.led && leader != c.cfg.Member
	c.patience.led = leader == c.cfg.Member
	if !replaced || !c.cfg.FastFailover {
		return
	}
	if c.patience.active() {
		c.patience.count = 0 // the others were backing off too, so they must have seen a long silence
	}
	c.countShortSilence()
	for _, id := range c.voterIDs() {
		if id != c.cfg.Member && id != leader {
			c.send([]*raftpb.Message{{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(c.cfg.Member)),
				To: new(uint64(id)), Term: new(uint64(c.term))}})
		}
	}
}
