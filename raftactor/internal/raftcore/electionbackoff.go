package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Each election restarts every lease. If whoever leads keeps falling silent for a little more than the election
// timeout, as under overload, quick failovers would keep a dead client's lease alive for ever. So a member that has
// seen two short silences becomes patient: it waits for two election timeouts, which is the longest that etcd waits.
//
// A silence is short if it reaches one election timeout, and the silent leader is heard again within two.
//
//	event                                                    count of short silences
//	a short silence that ends in an election                 plus one
//	a short silence without an election                      plus one if the member is patient already
//	this member is replaced as the leader, not by transfer   plus one, or one if it was patient
//	a longer silence, or the leader's process is gone        zero
//	a transfer of leadership                                 zero
//	backoffElections without a short silence                zero
//
// Suppose m1 pauses, and m2 takes over. m1 wakes and greets m3, which would otherwise not hear from it. All three have
// now counted one. After m2's pause they have counted two, and the third pause causes no election.
//
// A silence without an election restarts no lease, and may be the follower's own fault. It makes nobody patient.
//
// A patient follower also withholds raft's ticks for the first timeout of a silence. Raft's random timer therefore
// cannot fire early, and raft ignores the pre-votes of members that are not patient. A leader that is reported down
// gets no patience.

const (
	// shortSilencesMax is the count at which a member is patient. A single one must not slow the next failover.
	shortSilencesMax = 2
	// backoffElections is for how many election timeouts a short silence is remembered. Pauses that are minutes apart
	// still keep a lease of minutes alive.
	backoffElections = 600
)

// electionBackoff is what a member knows of its leaders' silences. Times are in ticks.
type electionBackoff struct {
	// count is the number of short silences, and countedAt the end of the last one.
	count, countedAt int
	// silent is the leader whose silence has reached the election timeout, or 0. It led in silentIn. returned says that
	// it has been heard again by shortUntil.
	silent     proto.MemberID
	silentIn   proto.Term
	shortUntil int
	returned   bool
	// led says that the last known leader is this member.
	led bool
}

// NoteElectionBackoff logs that this member has become patient.
type NoteElectionBackoff struct{}

func (NoteElectionBackoff) effect() {}

func (p *electionBackoff) active() bool { return p.count >= shortSilencesMax }

// extraSilence is how much longer than the election timeout a leader may be silent.
func (c *Core) extraSilence() int {
	if c.patience.active() {
		return c.cfg.ElectionTicks
	}
	return 0
}

// withholdsTick reports whether raft must not see the next tick.
func (c *Core) withholdsTick() bool {
	f := &c.failover
	if f.silence >= f.extra {
		return false
	}
	status := c.node.BasicStatus()
	return status.RaftState == raft.StateFollower && proto.MemberID(status.Lead) == f.leader
}

// suspectLeader runs when a leader has been silent for the election timeout.
func (c *Core) suspectLeader(id proto.MemberID) {
	p := &c.patience
	p.silent = id
	p.silentIn = c.failover.heardIn
	p.shortUntil = c.now + c.cfg.ElectionTicks
	p.returned = false
}

// hearSuspect takes each message that raft is given. Any from the silent leader shows that it is alive. It may come
// before or after the election.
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

// endElectionBackoff runs when the leader is reported down. Its silence does not count, even if it restarts quickly.
func (c *Core) endElectionBackoff() {
	c.patience = electionBackoff{}
	f := &c.failover
	f.reportedDown = true
	f.extra = min(f.extra, f.silence) // the ticks that raft has missed already
}

// ageElectionBackoff runs once for each Tick.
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

// noteSuccessor runs when a leader becomes known. If that has replaced this member, the other followers are greeted
// with a heartbeat response, which raft ignores on a follower.
func (c *Core) noteSuccessor(leader proto.MemberID) {
	replaced := c.patience.led && leader != c.cfg.Member
	c.patience.led = leader == c.cfg.Member
	if !replaced || !c.cfg.FastFailover {
		return
	}
	if c.patience.active() {
		c.patience.count = 0 // so were the others, and they have seen a long silence
	}
	c.countShortSilence()
	for _, id := range c.voterIDs() {
		if id != c.cfg.Member && id != leader {
			c.send([]*raftpb.Message{{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(c.cfg.Member)),
				To: new(uint64(id)), Term: new(uint64(c.term))}})
		}
	}
}
