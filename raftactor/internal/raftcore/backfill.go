package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/wal"
	"troupe/raftactor/internal/walactor"
)

// backfill sends a follower committed entries from the WAL, in place of the snapshot that raft wanted to send.
//
// Raft reads its log synchronously, so it sees only the entries that are in memory. If a follower needs older
// entries, raft emits a MsgSnap and sends that follower no entries until the snapshot is done. Raft still records the
// follower's acknowledgements, and resumes replication once they reach the entries in memory. The follower sees
// ordinary appends.
//
// The first append of a backfill is empty and has the previous index 0. A follower responds to such an append with
// its commit index. Its log matches the leader's up to there, so no search through old terms is needed.
type backfill struct {
	// snapshot is raft's MsgSnap, which is sent after all if the WAL cannot help.
	snapshot *raftpb.Message
	// located means that the follower has accepted an append, so its position is known. started means that a read of the
	// WAL has succeeded.
	located, started bool
	// etcd means that the follower is known to run etcd. The leader may learn this only after the follower's first
	// responses.
	etcd bool
	// acked is the highest index that the follower has acknowledged. sent and sentTerm identify the last entry sent.
	acked, sent, sentTerm uint64
	inFlight              []sentAppend
	// cautious and paused are both set when the follower rejects an append. While cautious is set, only one append may be
	// in flight. It is cleared when the follower acknowledges more entries. While paused is set, no entries are sent.
	// pausedAt is the tick at which the pause began.
	cautious, paused bool
	pausedAt         int
	// checkDue means that an empty append should be sent. The response shows whether the earlier appends arrived.
	checkDue bool
	// heardAt is the last tick at which the follower's latest response was at most an election timeout old.
	heardAt int
	// overlap is set while a log-only leader searches for an entry that both logs hold (overlap.go).
	overlap *overlapSearch
}

func (b *backfill) follower() proto.MemberID { return proto.MemberID(b.snapshot.GetTo()) }

type sentAppend struct {
	last  uint64
	bytes int64
}

// ReadLog is the effect that reads committed entries from the WAL. The raft actor sets Read.Done to a function that
// sends the result back as a LogRead.
type ReadLog struct{ Read *walactor.Read }

// LogRead is the result of a ReadLog. The WAL's reader actor sends it in lane Control, and it is never dropped.
type LogRead struct {
	Found wal.Committed
	Err   error
}

func (ReadLog) effect()       {}
func (*LogRead) raftMessage() {}

// pendingRead is the one WAL read that is in progress for a backfill. result is nil until the read has finished.
type pendingRead struct {
	backfill *backfill
	after    uint64
	result   *LogRead
}

// startBackfill begins to send a follower the entries that it lacks from the WAL, in place of raft's MsgSnap m. It
// returns false if the follower may not be served from the WAL, in which case the caller sends the snapshot.
func (c *Core) startBackfill(m *raftpb.Message) bool {
	id := proto.MemberID(m.GetTo())
	if !c.cfg.HasTransport || c.catchUpBytes(id) == 0 {
		return false
	}
	c.catchUp.backfills[id] = &backfill{snapshot: m, checkDue: true, heardAt: c.now}
	return true
}

// onAppendResponse updates a backfill with its follower's response to an append. Raft gets the response too.
func (c *Core) onAppendResponse(m *raftpb.Message) {
	b, index := c.catchUp.backfills[proto.MemberID(m.GetFrom())], m.GetIndex()
	switch {
	case b == nil || m.GetType() != raftpb.MsgAppResp || m.GetTerm() != b.snapshot.GetTerm():
	case !m.GetReject():
		b.located = true
		b.acknowledge(index)
	case b.overlap != nil && index > b.sent:
		b.overlap.onRejection(m)
	case index > b.acked && index <= b.sent:
		// An append was lost, or dropped by a follower whose apply or disk is behind.
		b.sent, b.inFlight, b.cautious, b.paused, b.pausedAt = b.acked, nil, true, true, c.now
	}
}

func (b *backfill) acknowledge(index uint64) {
	if b.overlap != nil && index >= b.overlap.low {
		b.overlap = nil
	}
	if index > b.acked {
		b.acked, b.sent, b.cautious = index, max(b.sent, index), false
		b.inFlight = slices.DeleteFunc(b.inFlight, func(a sentAppend) bool { return a.last <= index })
	}
}

// hasWindow reports whether another append may be sent.
func (b *backfill) hasWindow() bool {
	bytes := int64(0)
	for _, a := range b.inFlight {
		bytes += a.bytes
	}
	return !b.paused && bytes < limits.BytesInFlightMax && len(b.inFlight) < limits.MessagesInFlightMax &&
		(!b.cautious || len(b.inFlight) == 0)
}

// tickBackfills runs at each tick. It ends a backfill, the sending of old entries from the WAL, if the follower is
// disconnected or has not responded for an election timeout plus the request timeout. Raft asks for a snapshot again
// when that follower responds. An election timeout alone would be too short: a lossy link is often unresponsive for
// that long, and starting over would send all entries in flight a second time.
//
// A backfill that was paused because the follower dropped an append resumes here. While the follower reports a full
// or slow disk, each pause lasts for the request timeout.
func (c *Core) tickBackfills() {
	for id, b := range c.catchUp.backfills {
		sound, reported := c.disk.sound[id]
		b.paused, b.checkDue = b.paused && reported && !sound && c.now < b.pausedAt+c.cfg.RequestTicks, true
		if c.heard(id) {
			b.heardAt = c.now
		}
		if c.gone(id) || c.now-b.heardAt > c.cfg.RequestTicks {
			delete(c.catchUp.backfills, id)
			c.node.ReportSnapshot(uint64(id), raft.SnapshotFailure)
		}
	}
}

// runBackfills sends the appends and starts the WAL reads of all backfills. It runs after raft's Readys have been
// processed, when c.role and c.term are current.
func (c *Core) runBackfills() {
	u := &c.catchUp
	var done pendingRead
	if u.read.result != nil {
		done, u.read = u.read, pendingRead{}
	}
	if len(u.backfills) == 0 {
		return
	}
	running := u.backfills
	u.backfills = map[proto.MemberID]*backfill{}
	if !c.leads() || c.rolledBack {
		return
	}
	c.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		b := running[proto.MemberID(id)]
		if b == nil || p.State != tracker.StateSnapshot || b.snapshot.GetTerm() != uint64(c.term) {
			return
		}
		b.acknowledge(p.Match)
		switch {
		case !c.admitsTo(b.snapshot):
			c.onSnapshotSent(b.follower(), false)
		case c.continueBackfill(b, done):
			u.backfills[b.follower()] = b
		case c.machineless:
			c.strand(b.follower())
		default:
			c.noteSnapshotSent(b.snapshot)
			c.emit(SendPeers{[]*raftpb.Message{b.snapshot}})
		}
	})
}

// continueBackfill takes the next step of b, which sends a follower old entries from the WAL in place of a snapshot. It
// reports whether the follower may still catch up that way. done is the WAL read that has just finished, if any, and
// may be for another follower.
func (c *Core) continueBackfill(b *backfill, done pendingRead) bool {
	if b.overlap != nil {
		return c.searchOverlap(b, done)
	}
	answered := done.backfill == b && done.after == b.sent
	if b.located && b.acked == 0 || answered && done.result.Err != nil { // a new member, or the read failed
		if !c.machineless {
			return false
		}
		c.beginOverlapSearch(b)
		return c.searchOverlap(b, pendingRead{})
	}
	if answered {
		c.sendFound(b, done.result.Found)
	}
	c.sendCheck(b)
	c.readAhead(b)
	return true
}

// readableThrough returns the index of the last entry that may be read from the WAL.
func (c *Core) readableThrough() uint64 { return min(c.appends.commit, c.applies.released) }

func (c *Core) sendFound(b *backfill, found wal.Committed) {
	last := found.Entries[len(found.Entries)-1]
	c.sendAppend(b, b.sent, uint64(found.PrevTerm), found.Entries)
	b.sent, b.sentTerm, b.started, b.checkDue = last.GetIndex(), last.GetTerm(), true, false
	b.inFlight = append(b.inFlight, sentAppend{b.sent, logentry.TotalBytes(found.Entries)})
	if b.sent >= c.log.offset {
		c.catchUp.keepFrom(b.sent) // raft continues from memory after b.sent
	}
}

func (c *Core) sendCheck(b *backfill) {
	switch {
	case !b.checkDue:
	case !b.located:
		c.sendAppend(b, 0, 0, nil)
	case b.sent > b.acked:
		c.sendAppend(b, b.sent, b.sentTerm, nil)
	}
	b.checkDue = false
}

func (c *Core) sendAppend(b *backfill, prev, prevTerm uint64, entries []*raftpb.Entry) {
	c.emit(SendPeers{[]*raftpb.Message{{
		Type: raftpb.MsgApp.Enum(), From: b.snapshot.From, To: b.snapshot.To, Term: b.snapshot.Term,
		Index: &prev, LogTerm: &prevTerm, Entries: entries, Commit: new(c.hard.GetCommit()),
	}}})
}

// readAhead starts a WAL read for the follower's next entries, if no other read is in progress, more appends may be
// sent, and those entries are not in memory.
func (c *Core) readAhead(b *backfill) {
	through := c.readableThrough()
	if c.catchUp.read.backfill != nil || !b.located || !b.hasWindow() || b.sent >= min(c.log.offset, through) {
		return
	}
	id := b.follower()
	read := &walactor.Read{For: id, After: proto.Index(b.sent), Through: proto.Index(through)}
	if !b.etcd && c.cfg.IsEtcd != nil && c.cfg.IsEtcd(id) {
		b.etcd, b.started = true, false
	}
	if !b.started {
		read.BacklogBytesMax = max(1, c.backlogBytes(id, through-b.sent, b.etcd))
	}
	c.catchUp.read = pendingRead{backfill: b, after: b.sent}
	c.emit(ReadLog{read})
}
