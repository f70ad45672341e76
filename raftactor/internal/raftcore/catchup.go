package raftcore

import (
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/walactor"
)

// catchUp is a leader's state for followers that are behind. The entries that a live follower still needs stay in
// memory, up to limits.Memory.Log bytes. Older entries are read from the WAL (backfill.go). If the WAL cannot supply
// them, the follower gets a snapshot.
type catchUp struct {
	// expected is the tick until which each follower counts as live.
	expected map[proto.MemberID]int
	// floor is the lowest index after which a live follower still needs entries from memory, or 0 if there is none.
	floor uint64
	// failed lists the followers whose snapshot could not be delivered. The failure is reported to raft only after a
	// pause, because raft reacts by sending another copy of the whole database.
	failed []failedSnapshot
	// pauses holds each follower's last pause after a failed snapshot, in ticks. The pause doubles with each failure for
	// as long as the follower stays live.
	pauses map[proto.MemberID]int
	// following contains the followers that were replicating from the log in memory, and have been live ever since.
	following map[proto.MemberID]bool
	// snapshots contains the followers that have been sent a snapshot and have not caught up yet. The value is the
	// lowest index that the snapshot can have.
	snapshots map[proto.MemberID]uint64
	backfills map[proto.MemberID]*backfill
	read      pendingRead
	lastLarge map[proto.MemberID]largeAppend
	// retained is the last Retain message that was sent to the wal actor.
	retained *walactor.Retain
}

func newCatchUp() catchUp {
	return catchUp{expected: map[proto.MemberID]int{}, pauses: map[proto.MemberID]int{},
		following: map[proto.MemberID]bool{}, snapshots: map[proto.MemberID]uint64{},
		backfills: map[proto.MemberID]*backfill{}, lastLarge: map[proto.MemberID]largeAppend{}}
}

type failedSnapshot struct {
	to       proto.MemberID
	reportAt int
}

// keepFrom keeps the entries after index in memory, until findFloor computes the floor again.
func (u *catchUp) keepFrom(index uint64) {
	if u.floor == 0 || index < u.floor {
		u.floor = index
	}
}

// expectUntil makes a follower count as live until at least the given tick.
func (c *Core) expectUntil(id proto.MemberID, tick int) {
	c.catchUp.expected[id] = max(c.catchUp.expected[id], tick)
}

// onSnapshotSent handles the end of a snapshot transfer. A failure is reported to raft after a pause. A success is
// reported at once, and the follower then counts as live for the request timeout, because it may not respond while it
// installs the snapshot.
func (c *Core) onSnapshotSent(to proto.MemberID, delivered bool) {
	u := &c.catchUp
	if !delivered {
		delete(u.snapshots, to)
		u.pauses[to] = min(max(2*u.pauses[to], c.cfg.ElectionTicks), limits.SnapshotPauseElectionsMax*c.cfg.ElectionTicks)
		u.failed = append(u.failed, failedSnapshot{to, c.now + u.pauses[to]})
		return
	}
	delete(u.pauses, to)
	c.expectUntil(to, c.now+c.cfg.RequestTicks)
	c.node.ReportSnapshot(uint64(to), raft.SnapshotFinish)
}

// watchFollowers runs at each tick. It reports failed snapshots whose pause is over, and updates the backfills and
// the entries that are kept for followers.
func (c *Core) watchFollowers() {
	u := &c.catchUp
	u.failed = slices.DeleteFunc(u.failed, func(f failedSnapshot) bool {
		if f.reportAt <= c.now {
			c.node.ReportSnapshot(uint64(f.to), raft.SnapshotFailure)
		}
		return f.reportAt <= c.now
	})
	maps.DeleteFunc(u.pauses, func(id proto.MemberID, _ int) bool { return !c.live(id) })
	maps.DeleteFunc(u.expected, func(_ proto.MemberID, until int) bool { return until < c.now })
	c.tickBackfills()
	c.findFloor()
	c.retainLog()
}

// findFloor computes catchUp.floor, and so which entries stay in memory for the live followers.
func (c *Core) findFloor() {
	u := &c.catchUp
	maps.DeleteFunc(u.following, func(id proto.MemberID, _ bool) bool { return !c.live(id) })
	u.floor = 0
	if !c.leads() {
		return
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		from := p.Next - 1
		if b := u.backfills[proto.MemberID(id)]; b != nil {
			from = b.sent
		} else if p.State != tracker.StateProbe {
			from = p.Match
		}
		if from >= max(c.log.offset, 1) && c.live(proto.MemberID(id)) {
			u.keepFrom(from)
			if p.State == tracker.StateReplicate { // the position of a probed follower is only a guess
				u.following[proto.MemberID(id)] = true
			}
		}
	})
}

// live reports whether a follower has responded recently and is still connected.
func (c *Core) live(id proto.MemberID) bool {
	_, expected := c.catchUp.expected[id]
	return expected && !c.gone(id)
}

// trimLog drops the applied entries that nobody needs from memory.
func (c *Core) trimLog() {
	upTo := c.applies.released
	if floor := c.catchUp.floor; floor != 0 && floor < upTo && upTo-floor > c.cfg.CatchUpEntries {
		c.findFloor() // the slowest follower may have caught up or disconnected since the last tick
	}
	bytesMax := c.cfg.Bytes.LogBytes()
	if floor := c.catchUp.floor; floor != 0 &&
		(c.log.bytes <= bytesMax || c.log.bytes-uint64(c.log.bytesAfter(upTo)) <= bytesMax) {
		upTo = min(upTo, floor)
	}
	c.log.trim(upTo, c.cfg.CatchUpEntries, c.logBytes())
}
