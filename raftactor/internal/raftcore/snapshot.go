package raftcore

import (
	"slices"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/rafterr"
	"troupe/raftactor/internal/wal"
	"troupe/raftactor/internal/walactor"
)

// onCheckpointed decides whether a checkpoint of the file becomes a snapshot: a .snap file and a snapshot record, from
// which the next start begins, and before which segments may go. Only when the last one is SnapshotCount entries back,
// the disk is full and segments can go, or the log must begin later (SnapshotPast), and one at a time.
//
// The order of rule 4.5 is: the checkpoint is durable (this message says so, and backend has made sure that a hard
// state with that commit is durable too), then .snap, then the record, then the release. The last three are wal's.
func (c *Core) onCheckpointed(m *Checkpointed) {
	c.checkpoint = m
	if m.Index >= c.snapshotIndex && uint64(m.Index-c.snapshotIndex) >= c.cfg.SnapshotCount {
		c.takeSnapshot(m)
	}
	c.snapshotForPass()
}

// onPassSnapshot takes a question for a snapshot.
func (c *Core) onPassSnapshot(m *PassSnapshot) {
	if len(c.asked) >= limits.SnapshotsAskedMax {
		c.emit(RespondToPass{m.Done, rafterr.ErrTooManyRequests})
		return
	}
	c.asked = append(c.asked, m)
	c.answerPasses()
	c.snapshotForPass()
}

// snapshotForPass takes a snapshot before it is due for who waits for one that the file's checkpoint is new enough for.
func (c *Core) snapshotForPass() {
	if m := c.checkpoint; m != nil && m.Index > c.snapshotIndex &&
		slices.ContainsFunc(c.asked, func(p *PassSnapshot) bool { return p.Index <= m.Index }) {
		c.takeSnapshot(m)
	}
}

// answerPasses answers who waits for a snapshot that is durable now.
func (c *Core) answerPasses() {
	c.asked = slices.DeleteFunc(c.asked, func(p *PassSnapshot) bool {
		if p.Index > c.snapshotIndex {
			return false
		}
		c.emit(RespondToPass{p.Done, nil})
		return true
	})
}

// onSnapshotSaved goes on from a snapshot that is durable.
func (c *Core) onSnapshotSaved(index proto.Index) {
	c.snapshotting, c.snapshotDelay, c.disk.respondedAt = false, 0, c.now
	c.snapshotIndex = max(c.snapshotIndex, index)
	c.emit(NoteSnapshot{index})
	if c.installing != nil && c.installing.Index == index {
		c.handOverInstall()
	}
	c.answerPasses()
	c.snapshotForPass()
}

// snapshotForSpace takes a snapshot before it is due when the disk is full or the WAL is damaged, and that gives back
// a segment.
func (c *Core) snapshotForSpace() {
	m := c.checkpoint
	wanted := c.room.Full || c.room.Damaged
	if wanted && c.room.Release > 0 && m != nil && m.Index >= c.room.Release && m.Index > c.snapshotIndex {
		c.takeSnapshot(m)
	}
}

// onSnapshotFailed puts off the next try.
func (c *Core) onSnapshotFailed() {
	c.snapshotting = false
	c.snapshotDelay = min(max(2*c.snapshotDelay, limits.SnapshotRetryTicksMin), limits.SnapshotRetryTicksMax)
	c.snapshotAt = c.now + c.snapshotDelay
}

// takeSnapshot makes a snapshot of the checkpoint, unless one is being made, was without room a moment ago, they
// are held, the file is lost, or a leader's has overtaken it.
func (c *Core) takeSnapshot(m *Checkpointed) {
	if c.snapshotting || c.snapshotsHeld || c.machineless || m.Index <= c.restored ||
		c.snapshotDelay > 0 && c.now < c.snapshotAt {
		return
	}
	actors.Must(uint64(m.Index) <= c.hard.GetCommit(), "the file holds index %d, but only %d is committed",
		m.Index, c.hard.GetCommit())
	actors.Must(m.Membership != nil, "a checkpoint at %d without a membership", m.Index)
	conf := membership.ConfStateOf(m.Membership)
	if len(conf.GetVoters()) == 0 {
		return // a record without voters would not be a place to start from
	}
	c.snapshotting = true
	c.retainLog()
	c.flushHardState() // a record counts only if a hard state with that commit index is in the log
	c.emit(SaveSnapshot{&walactor.Snapshot{
		Record: wal.SnapshotRecord{Index: m.Index, Term: m.Term, ConfState: conf},
		Data:   membership.EncodeV2Members(m.Membership, uint64(m.Index)),
	}})
}
