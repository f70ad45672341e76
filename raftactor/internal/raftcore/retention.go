package raftcore

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/walactor"
)

// RetainLog tells wal which old segments other members may need. Never dropped.
type RetainLog struct{ Retain walactor.Retain }

func (RetainLog) effect() {}

// wholeLog is the limit of a member that has no snapshot to send instead.
const wholeLog = math.MaxInt64 / 2

// catchUpBytes is how much of the WAL is kept for a member. More than a snapshot's size would not be sent.
func (c *Core) catchUpBytes(id proto.MemberID) int64 {
	if c.machineless {
		return wholeLog
	}
	if _, ok := c.catchUp.snapshots[id]; ok {
		// Another snapshot would leave it as far behind. A link that outruns the writes, as it must for the member to
		// catch up at all, carries the database before as many bytes are written.
		return min(max(c.cfg.CatchUpBytes, limits.CatchUpBytesMin), math.MaxInt64/2) + c.databaseBytes()
	}
	bytes := min(c.cfg.CatchUpBytes, c.snapshotBytes())
	if c.catchUp.following[id] {
		return max(bytes, limits.CatchUpBytesMin)
	}
	return bytes
}

// backlogBytes is how much of the WAL a member that lacks so many entries is sent in place of a snapshot: whichever is
// smaller. Up to CatchUpEntries are sent anyway, as by etcd, because a snapshot needs room for a second database and
// can cancel the member's watches.
func (c *Core) backlogBytes(id proto.MemberID, entries uint64, etcd bool) int64 {
	if _, ok := c.catchUp.snapshots[id]; ok || c.machineless {
		return c.catchUpBytes(id)
	}
	allowed, forEtcd, worth := c.cfg.CatchUpBytes, int64(limits.CatchUpBytesEtcd), c.snapshotBytes()
	if c.catchUp.following[id] {
		allowed, forEtcd = max(allowed, limits.CatchUpBytesMin), limits.CatchUpBytesMin
	}
	least := int64(0)
	if entries <= c.cfg.CatchUpEntries {
		worth = max(worth, limits.CatchUpBytesMin)
		if c.cfg.CatchUpBytes > 0 {
			least = limits.RecentBytesMin
		}
	}
	if !etcd {
		return max(min(allowed, worth), least)
	}
	// etcd keeps appends in memory until they are applied, and applies them faster than it compacts. So they must fit
	// under the quota, in pages that may be half empty.
	if c.cfg.QuotaBytes > 0 {
		forEtcd = min(forEtcd, (c.cfg.QuotaBytes-c.databaseBytes())/2)
	}
	return max(min(allowed, worth, forEtcd), least)
}

func (c *Core) snapshotBytes() int64 { return max(c.databaseBytes(), limits.SnapshotBytesMin) }

func (c *Core) databaseBytes() int64 {
	if c.cfg.DatabaseBytes == nil {
		return 0
	}
	return c.cfg.DatabaseBytes()
}

// noteSnapshotSent records that a follower will need the entries after a snapshot that is made now.
func (c *Core) noteSnapshotSent(m *raftpb.Message) {
	c.catchUp.snapshots[proto.MemberID(m.GetTo())] = c.applies.released
}

// retainLog tells wal what to keep, if that has changed.
func (c *Core) retainLog() {
	if !c.cfg.HasTransport {
		return
	}
	r := c.retention()
	if r.Bytes == 0 {
		r = walactor.Retain{}
	} else {
		r.DatabaseBytes = c.databaseBytes()
	}
	if u := &c.catchUp; u.retained == nil || *u.retained != r {
		u.retained = &r
		c.emit(RetainLog{r})
	}
}

// retention works out what the other members may need. Only a leader knows their progress. The others may lead next,
// so they keep what they have while there is no leader or a member is unreachable. A machineless member always does.
func (c *Core) retention() walactor.Retain {
	if c.machineless {
		return walactor.Retain{Bytes: wholeLog}
	}
	u, r := &c.catchUp, walactor.Retain{After: math.MaxUint64}
	need := func(id proto.MemberID, after uint64) {
		if bytes := c.catchUpBytes(id); id != c.cfg.Member && bytes > 0 {
			r.After, r.Bytes = min(r.After, proto.Index(after)), max(r.Bytes, bytes)
		}
	}
	if !c.leads() {
		clear(u.snapshots)
		for i := range c.members.Members {
			if id := c.members.Members[i].ID; c.leader == 0 || c.gone(id) {
				need(id, 0)
			}
		}
		return r
	}
	c.node.WithProgress(func(n uint64, _ raft.ProgressType, p tracker.Progress) {
		id := proto.MemberID(n)
		caughtUp := p.State == tracker.StateReplicate && p.Match >= c.log.offset
		if caughtUp || p.State != tracker.StateSnapshot && c.gone(id) {
			delete(u.snapshots, id)
		}
		need(id, max(p.Match, u.snapshots[id]))
	})
	return r
}
