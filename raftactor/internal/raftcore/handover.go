package raftcore

import (
	"go.etcd.io/raft/v3"

	"troupe/proto"
	"troupe/raftactor/internal/placement"
)

// This file decides when a leader transfers leadership on its own initiative. Package placement ranks the voters, and
// the table of reasons below selects the acceptable ones. A leader that shuts down picks the best reachable voter, and
// a MoveLeader request names its transferee. Those two cases are in transfer.go.

// handOverRetryElections is the usual time between two attempts to transfer leadership in one term, in election
// timeouts. Proposals wait during the first of those timeouts.
const handOverRetryElections = 3

// reasons lists the reasons to transfer leadership, most urgent first. The leader acts on the first reason that holds
// and that accepts some voter as the transferee.
var reasons = [...]struct {
	holds   func(*Core) bool
	accepts func(*Core, placement.Follower) bool
	// note records and logs an attempt.
	note           func(c *Core, to proto.MemberID)
	retryElections int
}{
	{ // The leader has no state machine. Another log-only voter may still have a WAL that reaches further back.
		holds: func(c *Core) bool { return c.machineless },
		accepts: func(c *Core, f placement.Follower) bool {
			_, reported := c.disk.sound[f.ID]
			return reported && f.CaughtUp && (f.HasMachine() || c.needsOtherWAL())
		},
		note:           func(c *Core, to proto.MemberID) { c.emit(NoteLogOnly{Member: to}) },
		retryElections: handOverRetryElections,
	},
	{ // The leader's disk is slow. A full disk is worse, but unlike a stalled disk it lets a leader renew leases.
		holds:          (*Core).slowerThanOthers,
		accepts:        func(c *Core, f placement.Follower) bool { return f.Sound || c.stalled() },
		note:           (*Core).noteSlowLeader,
		retryElections: stepDownElections,
	},
	{ // The leader's disk is full, which would stop the writes of the whole cluster.
		holds:          (*Core).leavesForSpace,
		accepts:        func(_ *Core, f placement.Follower) bool { return f.Sound },
		note:           (*Core).noteFullLeader,
		retryElections: handOverRetryElections,
	},
	{ // Another voter reaches more voters or has a higher priority. No plan is due soon after any transfer attempt.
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
	// holdUntil is the time until which proposals wait, because a transferee that was told to campaign may still ask for
	// this member's vote.
	holdUntil int
	// stranded contains the followers that a log-only leader cannot bring up to date from its WAL, each with the time at
	// which the leader found that out.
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

// handsOver reports whether proposals must wait because of a leadership transfer.
//
// Raft aborts a transfer one election timeout after it began. Suppose m1 transfers to m2 over a slow link, and m2 needs
// most of that time to catch up. If m1 then appended again, m2's vote request would depose m1, but be rejected because
// m2's log is shorter. Nobody would lead until the next election. So proposals wait while raft's transfer runs, and
// also for an election timeout from when m2 is told to campaign. They wait no longer than that. Otherwise an operator
// who keeps requesting a transfer to a dead member would join one wait to the next.
func (c *Core) handsOver(status *raft.BasicStatus) bool {
	return status.LeadTransferee != raft.None || status.RaftState == raft.StateLeader && c.now < c.office.holdUntil
}

// successor returns the best-ranked live voter for which accepts returns true, or 0 if there is none.
func (c *Core) successor(accepts func(placement.Follower) bool) proto.MemberID {
	return c.placer.planner.Successor(c.placementView(), accepts)
}
