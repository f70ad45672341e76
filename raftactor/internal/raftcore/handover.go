package raftcore

import (
	"go.etcd.io/raft/v3"

	"troupe/proto"
	"troupe/raftactor/internal/placement"
)

// When a leader hands over by itself. Package placement ranks the voters, and the reasons below say which of them would
// do. A leader that stops takes the best of all, and MoveLeader names its own (transfer.go).

// handOverRetryElections is the usual time between attempts in one term, in election timeouts. Proposals wait during
// the first of them.
const handOverRetryElections = 3

// reasons are in the order of their urgency. The first that holds and finds a voter wins.
var reasons = [...]struct {
	holds   func(*Core) bool
	accepts func(*Core, placement.Follower) bool
	// note records and logs an attempt.
	note           func(c *Core, to proto.MemberID)
	retryElections int
}{
	{ // The leader has no state machine. Another voter without one may still have a longer WAL.
		holds: func(c *Core) bool { return c.machineless },
		accepts: func(c *Core, f placement.Follower) bool {
			_, reported := c.disk.sound[f.ID]
			return reported && f.CaughtUp && (f.HasMachine() || c.needsOtherWAL())
		},
		note:           func(c *Core, to proto.MemberID) { c.emit(NoteLogOnly{Member: to}) },
		retryElections: handOverRetryElections,
	},
	{ // Its disk is slow. A full one is worse, but unlike a stalled one it still lets a leader renew leases.
		holds:          (*Core).slowerThanOthers,
		accepts:        func(c *Core, f placement.Follower) bool { return f.Sound || c.stalled() },
		note:           (*Core).noteSlowLeader,
		retryElections: stepDownElections,
	},
	{ // Its disk is full, which would stop the writes of the whole cluster.
		holds:          (*Core).leavesForSpace,
		accepts:        func(_ *Core, f placement.Follower) bool { return f.Sound },
		note:           (*Core).noteFullLeader,
		retryElections: handOverRetryElections,
	},
	{ // Another voter reaches more voters, or has a higher priority. No plan is due soon after any attempt.
		holds:   func(c *Core) bool { return c.placer.plan.Due() },
		accepts: func(c *Core, f placement.Follower) bool { return f.ID == c.placer.plan.Preferred },
		note:    func(c *Core, _ proto.MemberID) { c.notePlan() },
	},
}

// leaderState is what a leader remembers for one term. Times are in ticks.
type leaderState struct {
	// tried is the last voter that was asked to take over, and retryAt the earliest time for another attempt.
	tried   proto.MemberID
	retryAt int
	// holdUntil is the time until which a successor that was told to campaign may ask for this member's vote.
	holdUntil int
	// stranded has the time since which a machineless leader's WAL is known not to reach a follower.
	stranded map[proto.MemberID]int
	// matched are the followers that have accepted an append.
	matched map[proto.MemberID]bool
}

// handLeadershipOver begins a transfer if there is a reason for it.
func (c *Core) handLeadershipOver() {
	if !c.leads() || c.node.BasicStatus().LeadTransferee != raft.None || c.now < c.office.retryAt {
		return
	}
	for _, reason := range reasons {
		if !reason.holds(c) {
			continue
		}
		if to := c.successor(func(f placement.Follower) bool { return reason.accepts(c, f) }); to != 0 {
			reason.note(c, to)
			c.office.tried = to
			c.office.retryAt = c.now + reason.retryElections*c.cfg.ElectionTicks
			c.placer.pause.Begin(c.uptime())
			c.node.TransferLeader(uint64(to))
			return
		}
	}
}

// handsOver reports whether proposals must wait for a successor.
//
// Raft gives a transfer one election timeout from its beginning. On a slow link, the successor may need most of that to
// catch up. If the leader then appended again, the request for its vote would depose it, and be refused for a shorter
// log. Nobody would lead until the next election. So the successor gets an election timeout from when it is told.
// It gets no more, or an operator who keeps asking for a dead successor would join one wait to the next.
func (c *Core) handsOver(status *raft.BasicStatus) bool {
	return status.LeadTransferee != raft.None || status.RaftState == raft.StateLeader && c.now < c.office.holdUntil
}

// successor returns the best live voter that is accepted, or 0.
func (c *Core) successor(accepts func(placement.Follower) bool) proto.MemberID {
	return c.placer.planner.Successor(c.placementView(), accepts)
}
