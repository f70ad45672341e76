package raftactor

import (
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
)

// catchUp is what a leader knows about followers that are behind. It keeps the entries that a live follower still
// needs, up to logBytesBacklogMax. Otherwise a follower that is late by a fraction of a second under load would need a
// snapshot, and another one as soon as it has installed that.
type catchUp struct {
	// expected is the tick until which each follower counts as live.
	expected map[proto.MemberID]int
	// floor is the lowest index that a live follower continues from; 0 when there is none.
	floor uint64
	// failed are the followers whose snapshot failed, oldest first. Raft hears of it after a pause, because it answers
	// with another copy of the whole database.
	failed []failedSnapshot
}

type failedSnapshot struct {
	to       proto.MemberID
	reportAt int
}

// keepFrom keeps the entries after index, until the next tick looks at the followers again.
func (u *catchUp) keepFrom(index uint64) {
	if u.floor == 0 || index < u.floor {
		u.floor = index
	}
}

// expectUntil counts a follower as live until at least that tick.
func (c *core) expectUntil(id proto.MemberID, tick int) {
	c.catchUp.expected[id] = max(c.catchUp.expected[id], tick)
}

// onSnapshotSent lets raft go on with a follower. One that installs a snapshot may be silent meanwhile.
func (c *core) onSnapshotSent(to proto.MemberID, delivered bool) {
	if !delivered {
		c.catchUp.failed = append(c.catchUp.failed, failedSnapshot{to, c.now + c.cfg.electionTicks})
		return
	}
	c.expectUntil(to, c.now+c.cfg.requestTicks)
	c.node.ReportSnapshot(uint64(to), raft.SnapshotFinish)
}

// watchFollowers runs at each tick.
func (c *core) watchFollowers() {
	u := &c.catchUp
	for len(u.failed) > 0 && u.failed[0].reportAt <= c.now {
		c.node.ReportSnapshot(uint64(u.failed[0].to), raft.SnapshotFailure)
		u.failed = slices.Delete(u.failed, 0, 1)
	}
	maps.DeleteFunc(u.expected, func(_ proto.MemberID, until int) bool { return until < c.now })
	if u.floor = 0; !c.leads() {
		return
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		from := p.Next - 1
		if p.State == tracker.StateReplicate {
			from = p.Match
		}
		if from >= max(c.log.offset, 1) && (p.State == tracker.StateSnapshot || c.live(proto.MemberID(id))) {
			u.keepFrom(from)
		}
	})
}

// live reports whether a follower has answered lately and is still connected.
func (c *core) live(id proto.MemberID) bool {
	_, expected := c.catchUp.expected[id]
	return expected && !c.gone(id)
}

// trimLog drops the applied entries that nobody needs from memory.
func (c *core) trimLog() {
	upTo := c.applies.released
	if floor := c.catchUp.floor; floor != 0 && c.log.bytes <= logBytesBacklogMax {
		upTo = min(upTo, floor)
	}
	c.log.trim(upTo, c.cfg.catchUpEntries, c.logBytes())
}
