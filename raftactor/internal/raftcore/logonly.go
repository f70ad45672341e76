package raftcore

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
)

// A member that has lost its state machine is *machineless* until it exits. It votes, appends and leads as before,
// so the loss costs no quorum. These rules differ:
//
//   - Entries and snapshots count as applied once apply has taken the membership from them. Nothing is published any
//     more, so the member has no leader's duties and answers no read.
//   - It makes no snapshot. Its WAL is the only source for followers, so all of it is kept and sent without a limit
//     (retention.go), from wherever it overlaps a follower's log (overlap.go).
//   - It hands leadership to a voter with a state machine as soon as one has caught up. Its heartbeat responses ask
//     other leaders not to choose it.
//   - If its WAL cannot help a voter, and none with a state machine has caught up, another machineless one gets a turn.

type (
	// MachineLost says that the state machine will publish nothing more. Lane Control; never dropped.
	MachineLost struct{}

	// Skipped says that apply is done with everything up to Index, without a state machine. Sent by apply, lane Control,
	// after the conf changes of these entries; never dropped.
	Skipped struct{ Index proto.Index }

	// NoteLogOnly logs that a machineless leader hands over to a member or, if Stranded, cannot bring it up to date.
	NoteLogOnly struct {
		Member   proto.MemberID
		Stranded bool
	}
)

func (*MachineLost) raftMessage() {}
func (*Skipped) raftMessage()     {}
func (NoteLogOnly) effect()       {}

// onMachineLost has apply account for the work that the store was given.
func (c *Core) onMachineLost() {
	if c.machineless {
		return
	}
	c.machineless = true
	c.publishedTerm = 0
	c.emit(HandOver{&ApplyWork{MachineLost: true}})
	c.retainLog()
}

// strand gives up on a follower that only a snapshot could help. Raft asks again after the pause of a failed snapshot.
func (c *Core) strand(id proto.MemberID) {
	if _, known := c.office.stranded[id]; !known {
		c.office.stranded[id] = c.now
		c.emit(NoteLogOnly{Member: id, Stranded: true})
	}
	c.onSnapshotSent(id, false)
}

// needsOtherWAL reports whether a live voter has been stranded for some time.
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
