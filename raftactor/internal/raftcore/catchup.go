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

// catchUp is what a leader knows about followers that are behind. The entries that a live follower still needs stay in
// memory, up to Memory.Log. Older ones come from the WAL (backfill.go), and failing that the follower gets a snapshot.
type catchUp struct {
	// expected is the tick until which each follower counts as live.
	expected map[proto.MemberID]int
	// floor is the lowest index that a live follower continues from; 0 when there is none.
	floor uint64
	// failed are the followers whose snapshot failed. Raft hears of it after a pause, because it answers
	// with another copy of the whole database.
	failed []failedSnapshot
	// pauses holds the last such pause of each follower, in ticks. It doubles while the follower is live.
	pauses map[proto.MemberID]int
	// following are the followers that have stayed live since their entries were last in memory.
	following map[proto.MemberID]bool
	// snapshots holds, for each follower that is sent a snapshot and has not caught up since, the least index it can have.
	snapshots map[proto.MemberID]uint64
	backfills map[proto.MemberID]*backfill
	read      pendingRead
	lastLarge map[proto.MemberID]largeAppend
	// retained is what wal was last told to keep.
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

// keepFrom keeps the entries after index, until findFloor looks at the followers again.
func (u *catchUp) keepFrom(index uint64) {
	if u.floor == 0 || index < u.floor {
		u.floor = index
	}
}

// expectUntil counts a follower as live until at least that tick.
func (c *Core) expectUntil(id proto.MemberID, tick int) {
	c.catchUp.expected[id] = max(c.catchUp.expected[id], tick)
}

// onSnapshotSent lets raft go on with a follower. One that installs a snapshot may be silent meanwhile.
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

// watchFollowers runs at each tick.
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

// findFloor works out which entries the live followers still need.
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

// live reports whether a follower has answered lately and is still connected.
func (c *Core) live(id proto.MemberID) bool {
	_, expected := c.catchUp.expected[id]
	return expected && !c.gone(id)
}

// trimLog drops the applied entries that nobody needs from memory.
func (c *Core) trimLog() {
	upTo := c.applies.released
	if floor := c.catchUp.floor; floor != 0 && floor < upTo && upTo-floor > c.cfg.CatchUpEntries {
		c.findFloor() // its follower may have caught up or disconnected since the last tick
	}
	bytesMax := c.cfg.Bytes.LogBytes()
	if floor := c.catchUp.floor; floor != 0 &&
		(c.log.bytes <= bytesMax || c.log.bytes-uint64(c.log.bytesAfter(upTo)) <= bytesMax) {
		upTo = min(upTo, floor)
	}
	c.log.trim(upTo, c.cfg.CatchUpEntries, c.logBytes())
}
