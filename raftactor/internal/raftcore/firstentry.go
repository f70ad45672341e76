package raftcore

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// A follower does not apply the empty first entry of a term alone while committed entries after it are on their way.
//
// The header of a response contains the term of the last applied entry, and clients such as Patroni trust a member
// that reports the newest term. Suppose m3 returns from a partition. The new leader's first probe may bring m3 only
// the term's empty entry. The next append brings the writes that m3 has missed, and commits them all. etcd applies
// them together. In troupe, raft releases only durable entries for apply, so m3 would serve old data with the new
// term for the duration of one sync.
//
// A heartbeat can also overtake that append. A heartbeat commits only what the follower has acknowledged, so it does
// not show whether more is committed. An append does show that, and the leader sends one with every new commit index,
// unless it has paused replication to the follower.
//
// Only the empty entry waits, and it goes to the apply actor together with the next entry that raft releases.
// Anything that needs the empty entry to be applied, such as a read at its index, waits just as long. A member whose
// missed writes come in several appends, or as a snapshot, can still serve old data with the new term.

// firstEntryTicksMax is how long the empty first entry of a term waits for the leader's next append, which may have
// been lost.
const firstEntryTicksMax = 2

// firstEntry describes the most recent empty first entry of a term that came last in a group of committed entries.
type firstEntry struct {
	index uint64
	// givenAt is the tick at which raft released the entry for apply.
	givenAt int
	// until is the sequence number of the WAL append that holds the committed entries after the term's empty first entry,
	// or 0 while no such entries are known. The empty entry is kept from the apply actor until that append is durable.
	// This wait must not depend on raft releasing more entries, because raft may release none while too many bytes are
	// unapplied.
	until uint64
}

// holdWithFirstEntryApart queues committed entries for the apply actor, as hold does. But if this member does not lead
// and entries ends with the empty first entry of a term, that entry gets its own ApplyWork, so that it can wait for
// later entries without delaying the earlier ones (see firstEntryWaits).
func (c *Core) holdWithFirstEntryApart(entries []*raftpb.Entry) (confs int) {
	n := len(entries) - 1
	last := entries[n]
	opensTerm := len(last.GetData()) == 0 && proto.Term(last.GetTerm()) != c.repeats.committedTerm
	if !opensTerm || c.leads() {
		return c.hold(entries)
	}
	c.applies.first = firstEntry{index: last.GetIndex(), givenAt: c.now}
	if n > 0 {
		confs = c.hold(entries[:n:n])
	}
	return confs + c.hold(entries[n:])
}

// firstEntryWaits reports whether the last held ApplyWork is a term's empty first entry that must not be applied yet.
func (c *Core) firstEntryWaits() bool {
	q := &c.applies
	if q.given != q.first.index {
		return false
	}
	if c.hard.GetCommit() == q.first.index {
		return q.leaderCommit != q.first.index && c.now < q.first.givenAt+firstEntryTicksMax
	}
	q.first.until = cmp.Or(q.first.until, c.appends.last)
	return c.appends.durable < q.first.until
}
