package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
)

// outstandingApply is one group of committed entries that raft has given out and not been told applied.
type outstandingApply struct {
	first, last uint64
	// response is nil for a snapshot, which raft counts as applied once it is in the WAL.
	response *raftpb.Message
	// confs is the number of conf changes in it that raft has not been given yet.
	confs int
}

// confAnswer is the answer to a conf change of this member, which waits for raft's applied index to pass it: before,
// the leader would silently drop the proposer's next change.
type confAnswer struct {
	index  uint64
	waiter *Propose
	err    error
	result *proto.Result
}

// applyQueue is what was committed, from raft's hand to the store's publication.
type applyQueue struct {
	// outstanding are the groups as raft gave them out, in order.
	outstanding []outstandingApply
	// held is what waits for credit, merged into one work; nil when nothing does.
	held []*ApplyWork
	// first may wait in held although there is credit (firstentry.go).
	first firstEntry
	// leaderCommit is the highest commit index that an admitted append has named, or the WAL at the start.
	leaderCommit uint64
	// handed are the last indexes of the works that apply or the store has.
	handed []uint64
	confs  []confAnswer
	// given is the last index that raft has given out.
	given uint64
	// released is raft's applied index.
	released uint64
}

// abandon gives the answers of all that will not go to apply any more.
func (q *applyQueue) abandon() []proto.Answer {
	var answers []proto.Answer
	for _, w := range q.held {
		for _, m := range w.Waiters {
			if m != nil {
				answers = append(answers, m.Answer)
			}
		}
	}
	for i := range q.confs {
		if w := q.confs[i].waiter; w != nil {
			answers = append(answers, w.Answer)
		}
	}
	q.held, q.confs = nil, nil
	return answers
}

// onStorageApply takes committed entries. Those the file holds already are done: they are not applied, and their conf
// changes not given to raft, which started from the members in the file.
func (c *Core) onStorageApply(m *raftpb.Message) {
	entries := m.GetEntries()
	actors.Must(len(m.GetResponses()) == 1, "committed entries came with %d responses", len(m.GetResponses()))
	o := outstandingApply{
		first:    entries[0].GetIndex(),
		last:     entries[len(entries)-1].GetIndex(),
		response: m.GetResponses()[0],
	}
	for len(entries) > 0 && entries[0].GetIndex() <= uint64(c.cfg.AppliedAtStart) {
		entries = entries[1:]
	}
	if len(entries) > 0 {
		o.confs = c.holdWithFirstEntryApart(entries)
	}
	c.applies.outstanding = append(c.applies.outstanding, o)
	c.applies.given = o.last
	c.release()
}

// hold matches entries with their local waiters and keeps them until there is credit. It gives the number of conf
// changes among them.
func (c *Core) hold(entries []*raftpb.Entry) (confs int) {
	w := &ApplyWork{Entries: entries}
	for i, e := range entries {
		w.Bytes += len(e.Data) + limits.EntryOverheadBytes
		var m *Propose
		if len(c.proposals.pending) > 0 && len(e.Data) > 0 {
			m = c.proposals.take(e)
		}
		if e.GetType() == raftpb.EntryConfChange {
			confs++
			c.applies.confs = append(c.applies.confs, confAnswer{index: e.GetIndex(), waiter: m})
			continue
		}
		if m != nil {
			if w.Waiters == nil {
				w.Waiters = make([]*Propose, len(entries))
			}
			w.Waiters[i] = m
		}
	}
	c.applies.held = append(c.applies.held, w)
	c.repeats.committedTerm = proto.Term(entries[len(entries)-1].GetTerm())
	return confs
}

// handOverHeld gives apply what is held, as one work, when there is credit. A snapshot is a work of its own, and
// nothing follows it until it is published.
func (c *Core) handOverHeld() {
	q := &c.applies
	if len(q.held) == 0 || len(q.handed) >= limits.BatchesOutstandingMax || slices.Contains(q.handed, uint64(c.restored)) {
		return
	}
	n := len(q.held)
	if c.firstEntryWaits() {
		n--
	}
	if n == 0 {
		return
	}
	if i := slices.IndexFunc(q.held, func(w *ApplyWork) bool { return w.Install != nil }); i >= 0 {
		n = max(i, 1)
	}
	work := mergeWorks(q.held[:n])
	q.held = slices.Delete(q.held, 0, n)
	q.handed = append(q.handed, work.last())
	c.emit(HandOver{work})
}

// mergeWorks makes one work of several that follow each other.
func mergeWorks(works []*ApplyWork) *ApplyWork {
	if len(works) == 1 {
		return works[0]
	}
	total := 0
	for _, w := range works {
		total += len(w.Entries)
	}
	merged := &ApplyWork{Entries: make([]*raftpb.Entry, 0, total)}
	for _, w := range works {
		if w.Waiters != nil {
			if merged.Waiters == nil {
				merged.Waiters = make([]*Propose, total)
			}
			copy(merged.Waiters[len(merged.Entries):], w.Waiters)
		}
		merged.Entries = append(merged.Entries, w.Entries...)
		merged.Bytes += w.Bytes
	}
	return merged
}

// AwaitsPublished reports whether something cannot go on until the store has published more: entries that wait for
// credit, or that raft holds back because too many bytes are not applied; conf changes and reads that wait for the
// applied index, and changes that wait for those before them; a term whose first entry is not applied, and a sole voter
// that must apply its log before it can campaign; proposers, whom a large gap in the published status turns away. Else
// the news may wait for the next turn, which a proposal or the log's answer to it brings, and every tick.
func (c *Core) AwaitsPublished() bool {
	q := &c.applies
	return len(q.held) > 0 || len(q.confs) > 0 || q.given < c.hard.GetCommit() || c.reads.count() > 0 ||
		len(c.changes.waiting) > 0 || c.publishedTerm != c.term || c.campaign && c.soleVoter() ||
		c.gap() > limits.ApplyGapMax/2 || c.installing != nil || len(c.forwarded.waiting) > 0
}

// onPublished moves the applied index: raft's as far as its conf changes are known, and the credit.
func (c *Core) onPublished(index proto.Index) {
	c.published = max(c.published, index)
	c.onConsumed(index)
}

func (c *Core) onConsumed(index proto.Index) {
	c.consumed = max(c.consumed, index)
	for len(c.applies.handed) > 0 && c.applies.handed[0] <= uint64(c.consumed) {
		c.applies.handed = c.applies.handed[1:]
	}
	if c.installing != nil && c.consumed >= c.installing.Index {
		if c.published >= c.installing.Index {
			c.emit(NoteInstalled{c.installing.Index})
		}
		c.installing = nil
	}
	c.release()
}

// onConfChanged changes raft's configuration and then lets the applied index move past the entry.
func (c *Core) onConfChanged(m *ConfChanged) {
	if m.Index > c.restored { // else a snapshot has overtaken it, whose configuration raft has already
		c.keepLastHeartbeats(m)
		c.conf = c.node.ApplyConfChange(m.Change)
		c.changes.sharedUpTo = c.log.last()
	}
	for i := range c.applies.outstanding {
		o := &c.applies.outstanding[i]
		if o.first <= uint64(m.Index) && uint64(m.Index) <= o.last {
			o.confs--
		}
	}
	for i := range c.applies.confs {
		if a := &c.applies.confs[i]; a.index == uint64(m.Index) {
			a.err, a.result = m.Err, m.Result
		}
	}
	c.release()
}

// release tells raft what is applied: published by the store, and all conf changes of it given to raft before. The two
// are told by different actors and may arrive in either order.
func (c *Core) release() {
	q := &c.applies
	for len(q.outstanding) > 0 {
		o := &q.outstanding[0]
		if o.last > uint64(c.consumed) || o.confs > 0 {
			break
		}
		if o.response != nil {
			_ = c.node.Step(o.response) // raft's own message; it cannot fail
		}
		q.released = o.last
		q.outstanding[0] = outstandingApply{}
		q.outstanding = q.outstanding[1:]
		c.answerConfs()
	}
	if !c.machineless {
		c.publishedTerm = c.termAt(min(c.published, proto.Index(q.released)))
	}
	if c.cfg.HasTransport {
		c.log.offered = q.released
	}
}

// answerConfs answers the conf changes that raft's applied index has passed.
func (c *Core) answerConfs() {
	q := &c.applies
	for len(q.confs) > 0 && q.confs[0].index <= q.released {
		a := q.confs[0]
		q.confs = q.confs[1:]
		switch {
		case a.waiter == nil:
		case a.err != nil:
			c.emit(Refuse{a.waiter.Answer, a.err})
		default:
			c.emit(Accept{a.waiter.Answer, a.result})
		}
	}
}
