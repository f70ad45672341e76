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

// RetainLog tells the wal actor which old segments other members may need. It is never dropped.
type RetainLog struct{ Retain walactor.Retain }

func (RetainLog) effect() {}

// wholeLog stands for no limit on the retained WAL bytes. A log-only member uses it, because it has no snapshot that
// it could send instead.
const wholeLog = math.MaxInt64 / 2

// catchUpBytes returns how many bytes of the WAL are kept so that the member id can catch up. The basic limit is
// Config.CatchUpBytes or the size of a snapshot, whichever is less, because a member that lacks more would be sent a
// snapshot. More may be kept for a follower that has stayed live since it was served from the log in memory, and for a
// follower that has just been sent a snapshot. If this member has no usable database, there is no limit.
func (c *Core) catchUpBytes(id proto.MemberID) int64 {
	if c.machineless {
		return wholeLog
	}
	if _, ok := c.catchUp.snapshots[id]; ok {
		// The member has been sent a snapshot, and a second snapshot would leave it just as far behind. It can only catch
		// up if its link is faster than the writes. So fewer bytes than the database has are written during the transfer,
		// and keeping that many more is enough.
		return min(max(c.cfg.CatchUpBytes, limits.CatchUpBytesMin), math.MaxInt64/2) + c.databaseBytes()
	}
	bytes := min(c.cfg.CatchUpBytes, c.snapshotBytes())
	if c.catchUp.following[id] {
		return max(bytes, limits.CatchUpBytesMin)
	}
	return bytes
}

// backlogBytes returns how many bytes of the WAL may be sent to the member id, which lacks the given number of entries.
// If the member lacks more bytes, it gets a snapshot. Normally the entries are sent only if they are no larger than a
// snapshot, and within Config.CatchUpBytes. But up to Config.CatchUpEntries entries, within a byte limit, are preferred
// even to a smaller snapshot, as in etcd, because a snapshot needs disk space for a second database and can cancel the
// member's watches. etcd is true if the member runs etcd.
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
	// An etcd follower keeps appends in memory until they are applied, and applies them faster than it compacts. So the
	// entries must fit under the quota, in database pages that may be half empty.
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

// retainLog tells the wal actor which segments to keep for other members, if that has changed.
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

// retention returns the part of the WAL that other members may need. A leader computes it from the followers' progress.
// A follower does not know that progress, but may be the next leader. So it keeps what it has, up to catchUpBytes,
// while there is no leader or a member is unreachable. A member without a usable database always keeps its whole WAL,
// because it cannot send a snapshot.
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
