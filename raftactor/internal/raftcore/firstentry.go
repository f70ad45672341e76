package raftcore

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// A follower does not apply a term's first, empty entry alone while committed entries behind it are on their way.
//
// Responses name the term of the last applied entry, and clients such as Patroni trust a member that names the newest
// term. A member that returns from a partition can get that entry alone, in the new leader's first probe. The next
// append brings the writes that it has missed, and commits them all. etcd applies them together. Here raft gives out
// only durable entries, so the member would show old data with the new term for one sync.
//
// A heartbeat can also overtake that append. It commits only what the follower has acknowledged, and so does not tell
// whether more is committed. An append does, and a follower that is not paused gets one with every new commit index.
//
// Only the empty entry waits, and it goes to apply with the next entry that raft gives out. What needs raft's applied
// index to pass it waits as long, such as a read at that index. A member whose missed writes come in several appends,
// or as a snapshot, can still show old data with the new term.

// firstEntryTicksMax is how long a first entry waits for the leader's append, which may be lost.
const firstEntryTicksMax = 2

// firstEntry is the last such entry with which raft has ended a group of committed entries.
type firstEntry struct {
	index uint64
	// givenAt is the tick in which raft gave it out.
	givenAt int
	// until is the WAL append that has the committed entries behind it; 0 while none are known. The wait ends with
	// that append, since raft may give out no more while too many bytes are not applied.
	until uint64
}

// holdWithFirstEntryApart is hold, but makes a work of its own of a first entry that may have to wait.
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

// firstEntryWaits reports whether the last work that is held must not go to apply yet.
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
