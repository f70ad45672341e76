package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/walactor"
)

// outstandingAppend is an append, or a group of answers, that waits for the disk.
type outstandingAppend struct {
	// seq is the append that must be durable, with all before it.
	seq       uint64
	issued    int
	responses []*raftpb.Message
	// bytes is what it takes of the log's room.
	bytes int64
	// replicated is its last entry if this member appended it as the leader, and committedAt the first tick that found
	// that entry committed. Both are 0 otherwise.
	replicated  uint64
	committedAt int
	// commit is the commit index that the WAL holds once it is written.
	commit uint64
}

// appendQueue is the one FIFO of what waits for the disk. Answers leave only when their append and all before it are
// durable, in the order in which raft gave them out.
type appendQueue struct {
	waiting []outstandingAppend
	// last is the number of the newest append, durable that of the newest durable one.
	last, durable uint64
	// overwrote is the newest append that replaced entries.
	overwrote uint64
	// commit is the commit index of the last hard state that wal has written, and commitGiven of the last that it got.
	commit, commitGiven uint64
	// bytes is what all that wait take of the log's room.
	bytes int64
}

// done notes that all appends up to upTo are durable.
func (q *appendQueue) done(upTo uint64) {
	actors.Must(upTo <= q.last, "append %d is durable, but only %d were made", upTo, q.last)
	q.durable = max(q.durable, upTo)
}

// next removes and gives the oldest append if it is durable.
func (q *appendQueue) next() (outstandingAppend, bool) {
	if len(q.waiting) == 0 || q.waiting[0].seq > q.durable {
		return outstandingAppend{}, false
	}
	oldest := q.waiting[0]
	q.bytes -= q.waiting[0].bytes
	q.commit = max(q.commit, oldest.commit)
	q.waiting[0] = outstandingAppend{}
	q.waiting = q.waiting[1:]
	if len(q.waiting) == 0 {
		q.waiting = nil
	}
	return oldest, true
}

// age is the number of ticks for which the oldest append has been without an answer.
func (q *appendQueue) age(now int) int {
	if len(q.waiting) == 0 {
		return 0
	}
	return now - q.waiting[0].issued
}

// onStorageAppend takes what raft wants in the log.
//
// What must be durable goes to wal at once. A commit index alone need not be: it is kept until the next append, the
// next tick or the next checkpoint takes it along, which saves a hand-over to wal and a write per batch. Losing it in a
// crash is allowed by raft, and the file never gets ahead of it (rule 4.5). Answers that come with it attest to entries
// and votes that were handed out before, so they wait for those, and for those only.
func (c *Core) onStorageAppend(m *raftpb.Message, mustSync bool) {
	if e := m.GetEntries(); m.GetSnapshot() != nil || len(e) > 0 && e[0].GetIndex() <= c.log.last() {
		c.appends.overwrote = c.appends.last + 1
	}
	if m.GetSnapshot() != nil {
		c.persistSnapshot(m)
		return
	}
	c.log.append(m.GetEntries())
	c.noteConfEntries(m.GetEntries())
	if mustSync {
		c.persist(m.GetEntries(), m.GetResponses(), true)
		return
	}
	if len(m.GetResponses()) > 0 {
		c.appends.waiting = append(c.appends.waiting,
			outstandingAppend{seq: c.appends.last, issued: c.now, responses: m.GetResponses()})
	}
	// A member that forgot this commit would count on the former voters again, of which too few may be left.
	if c.hardWaits && c.appends.commitGiven < c.changes.last && c.changes.last <= c.hard.GetCommit() {
		c.persist(nil, nil, true)
	}
}

// persist hands an append to wal, and the newest hard state with it when wal does not have that.
func (c *Core) persist(entries []*raftpb.Entry, responses []*raftpb.Message, mustSync bool) {
	c.appends.last++
	a := &walactor.Append{Entries: entries, MustSync: mustSync, Seq: c.appends.last}
	if c.hardWaits {
		a.HardState, c.hardWaits = c.hard, false
		c.appends.commitGiven = c.hard.GetCommit()
	}
	bytes := limits.EntryOverheadBytes + logentry.TotalBytes(entries) // with the hard state
	c.appends.bytes += bytes
	waiting := outstandingAppend{seq: a.Seq, issued: c.now, responses: responses, bytes: bytes, commit: c.hard.GetCommit()}
	if c.leads() && len(entries) > 0 {
		waiting.replicated = entries[len(entries)-1].GetIndex()
	}
	c.appends.waiting = append(c.appends.waiting, waiting)
	c.emit(PersistLog{a})
}

// flushHardState hands a commit index that was kept back to wal.
func (c *Core) flushHardState() {
	if c.hardWaits {
		c.persist(nil, nil, false)
	}
}

// stepDurable delivers the answers that no longer wait for anything.
func (c *Core) stepDurable() {
	for {
		a, ok := c.appends.next()
		if !ok {
			return
		}
		for _, m := range a.responses {
			if m.GetTo() != uint64(c.cfg.Member) {
				c.send([]*raftpb.Message{m})
				continue
			}
			// Raft ignores the completion of an append from an earlier term, since its entries may have been replaced.
			// If none were, that would only make their requests wait for one more sync.
			if m.GetType() == raftpb.MsgStorageAppendResp && m.GetTerm() < uint64(c.term) && a.seq >= c.appends.overwrote {
				m.Term = new(uint64(c.term))
			}
			_ = c.node.Step(m) // raft's own answer to itself; stale ones are ignored
		}
	}
}

// AwaitsLog reports whether new proposals may as well wait: the log is being written, its answer brings a turn that
// takes them all, and nobody but the log wants them before. On a stalled disk they are refused, which need not wait.
func (c *Core) AwaitsLog() bool { return c.alone() && len(c.appends.waiting) > 0 && !c.stalled() }

// InBurst reports whether appends are made much faster than the disk syncs them.
func (c *Core) InBurst() bool { return len(c.appends.waiting) >= limits.BurstAppends }
