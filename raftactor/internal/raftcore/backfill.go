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

// backfill sends a follower committed entries from the WAL, in place of the snapshot that raft asked for.
//
// Raft reads its log synchronously, so it knows only the part in memory. While it waits for a snapshot it sends the
// follower no entries, but records its acknowledgements, and resumes once they reach that part. The follower sees
// ordinary appends.
//
// The first append is empty and follows index 0. A follower answers that with its commit index, up to which its log
// matches the leader's, so no search through old terms is needed.
type backfill struct {
	// snapshot is raft's MsgSnap, which is sent after all if the WAL cannot help.
	snapshot *raftpb.Message
	// located means that the follower has answered, and started that a read has succeeded.
	located, started bool
	// etcd means that the follower is known to run etcd, which may turn out only after its first answers.
	etcd bool
	// acked is the highest index that the follower has acknowledged. sent and sentTerm identify the last entry sent.
	acked, sent, sentTerm uint64
	inFlight              []sentAppend
	// cautious allows one append in flight, until the follower accepts one. paused allows none, since tick pausedAt.
	cautious, paused bool
	pausedAt         int
	// checkDue asks for an empty append, whose answer shows whether the earlier ones arrived.
	checkDue bool
	// heardAt is the last tick at which the follower had answered within an election timeout.
	heardAt int
	// overlap is set while a machineless leader looks for another place to begin.
	overlap *overlapSearch
}

func (b *backfill) follower() proto.MemberID { return proto.MemberID(b.snapshot.GetTo()) }

type sentAppend struct {
	last  uint64
	bytes int64
}

// ReadLog has committed entries read from the WAL. The shell sets Read.Done to send a LogRead.
type ReadLog struct{ Read *walactor.Read }

// LogRead answers a ReadLog. Sent by the WAL's reader, lane Control, never dropped.
type LogRead struct {
	Found wal.Committed
	Err   error
}

func (ReadLog) effect()       {}
func (*LogRead) raftMessage() {}

// pendingRead is the read that is under way, and then its result.
type pendingRead struct {
	backfill *backfill
	after    uint64
	result   *LogRead
}

// startBackfill takes over raft's MsgSnap, unless the follower may not be served from the WAL.
func (c *Core) startBackfill(m *raftpb.Message) bool {
	id := proto.MemberID(m.GetTo())
	if !c.cfg.HasTransport || c.catchUpBytes(id) == 0 {
		return false
	}
	c.catchUp.backfills[id] = &backfill{snapshot: m, checkDue: true, heardAt: c.now}
	return true
}

// onAppendResponse follows the answers of a follower that is being backfilled. Raft sees them too.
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

// tickBackfills ends the backfills of followers that are gone or have long been silent. Raft asks for a snapshot again
// when they answer. A lossy link is often silent for an election timeout, and starting over would send it all that is
// in flight a second time.
//
// A follower that has dropped an append is tried again, but only once in a request timeout while it reports a bad disk.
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

// runBackfills does all their sending and reading. It runs after raft's Readys, when role and term are current.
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

// continueBackfill takes the next step, and reports whether the WAL may still help. done is the last read.
func (c *Core) continueBackfill(b *backfill, done pendingRead) bool {
	if b.overlap != nil {
		return c.searchOverlap(b, done)
	}
	answered := done.backfill == b && done.after == b.sent
	if b.located && b.acked == 0 || answered && done.result.Err != nil { // a new member, or entries that are gone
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

// readableThrough is the last entry that may be read from the WAL.
func (c *Core) readableThrough() uint64 { return min(c.appends.commit, c.applies.released) }

func (c *Core) sendFound(b *backfill, found wal.Committed) {
	last := found.Entries[len(found.Entries)-1]
	c.sendAppend(b, b.sent, uint64(found.PrevTerm), found.Entries)
	b.sent, b.sentTerm, b.started, b.checkDue = last.GetIndex(), last.GetTerm(), true, false
	b.inFlight = append(b.inFlight, sentAppend{b.sent, logentry.TotalBytes(found.Entries)})
	if b.sent >= c.log.offset {
		c.catchUp.keepFrom(b.sent) // raft continues from there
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

// readAhead asks for the follower's next entries, if the reader is idle and they are not in memory.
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
