package raftcore

import (
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// A follower does not apply a term's first, empty entry alone while it syncs committed entries behind it.
//
// Responses name the term of the last applied entry, and clients such as Patroni trust a member that names the newest
// term. A member that returns from a partition can get that entry alone, in the new leader's first probe. The next
// append brings the writes that it has missed, and commits them all. etcd applies them together. Here raft gives out
// only durable entries, so the member would show old data with the new term for one sync.
//
// Only the empty entry waits, so no write is delayed. It goes to apply with the next entry that raft gives out.

// heldFirstEntry is such an entry.
type heldFirstEntry struct {
	index uint64
	// until is the append with which the wait ends at the latest, because raft may give out nothing more before the
	// entries in front of this one count as applied.
	until uint64
}

// holdWithFirstEntryApart is hold, but makes a work of its own of a first entry that must wait.
func (c *Core) holdWithFirstEntryApart(entries []*raftpb.Entry) (confs int) {
	n := len(entries) - 1
	last := entries[n]
	opensTerm := len(last.GetData()) == 0 && proto.Term(last.GetTerm()) != c.repeats.committedTerm
	if !opensTerm || c.leads() || last.GetIndex() >= c.hard.GetCommit() {
		return c.hold(entries)
	}
	c.applies.firstEntry = heldFirstEntry{index: last.GetIndex(), until: c.appends.last}
	if n > 0 {
		confs = c.hold(entries[:n:n])
	}
	return confs + c.hold(entries[n:])
}

// firstEntryWaits reports whether the last work that is held must not go to apply yet.
func (c *Core) firstEntryWaits() bool {
	q := &c.applies
	return q.given == q.firstEntry.index && c.appends.durable < q.firstEntry.until
}
