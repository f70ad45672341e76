package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
)

// A member that has lost its state machine, and so has no usable database, is log-only (Core.machineless) until it
// exits. It votes, appends and leads as before, so the loss does not endanger the quorum. A log-only member differs in
// these ways:
//   - Entries and snapshots count as applied once the apply actor has taken the membership from them. The store applies
//     nothing more, so the member runs none of a leader's periodic jobs and serves no read.
//   - It makes no snapshot. Its WAL is its only source for followers, so the whole WAL is kept and sent without a
//     limit (retention.go), from wherever it overlaps a follower's log (overlap.go).
//   - As the leader, it transfers leadership to a voter with a state machine once such a voter has caught up. As a
//     follower, it asks in its heartbeat responses not to be chosen as a transferee.
//   - If its WAL cannot bring some voter up to date, and no voter with a state machine has caught up, it transfers
//     leadership to another log-only voter.

type (
	// MachineLost reports that the state machine will publish nothing more. It is sent in lane Control, and never
	// dropped.
	MachineLost struct{}

	// Skipped reports that the apply actor has finished with all entries up to Index, on a member that has no usable
	// database. The apply actor took only the membership from them. It sends Skipped in the mailbox's priority lane,
	// Control, after the ConfChanged messages of these entries. Skipped is never dropped.
	Skipped struct{ Index proto.Index }

	// NoteLogOnly logs that a log-only leader transfers leadership to Member or, if Stranded is set, that it cannot
	// bring Member up to date.
	NoteLogOnly struct {
		Member   proto.MemberID
		Stranded bool
	}
)

func (*MachineLost) raftMessage() {}
func (*Skipped) raftMessage()     {}
func (NoteLogOnly) effect()       {}

// onMachineLost makes this member log-only: it keeps voting and appending, but has no usable database. The store will
// never report the batches that it was already given as applied. So onMachineLost asks the apply actor for a Skipped
// message, which makes the Core count them as done.
func (c *Core) onMachineLost() {
	if c.machineless {
		return
	}
	c.machineless = true
	c.publishedTerm = 0
	c.emit(HandOver{&ApplyWork{MachineLost: true}})
	c.retainLog()
}

// strand makes a log-only leader give up on a follower that needs a snapshot. The snapshot counts as failed, so raft
// tries again after the usual pause.
func (c *Core) strand(id proto.MemberID) {
	if _, known := c.office.stranded[id]; !known {
		c.office.stranded[id] = c.now
		c.emit(NoteLogOnly{Member: id, Stranded: true})
	}
	c.onSnapshotSent(id, false)
}

// needsOtherWAL reports whether this log-only leader has been unable to bring a live voter up to date for
// handOverRetryElections election timeouts.
func (c *Core) needsOtherWAL() (needs bool) {
	c.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		id := proto.MemberID(raftID)
		if p.State == tracker.StateReplicate {
			delete(c.office.stranded, id)
		}
		since, stranded := c.office.stranded[id]
		if stranded && !p.IsLearner && c.live(id) && c.now >= since+handOverRetryElections*c.cfg.ElectionTicks {
			needs = true
		}
	})
	return needs
}
