package mvcc

import (
	"troupe/proto"
	"troupe/storeactor/internal/keytree"
	"troupe/storeactor/internal/schema"
)

// The number of keys in a range, without a walk over them.
//
// The API counts all keys of a range, whatever the limit: a client that reads a million keys in pages would have the
// whole rest counted for each page. The tree knows the position of every entry, so the entries between two keys are a
// subtraction; those of deleted keys, which wait in the index for a compaction, are known by a tree of their own. That
// gives the newest revision's count, and the countLog leads from it to recent ones. Older revisions are walked.

// bury enters the key of an entry that is dead.
func (m *Machine) bury(e *keyEntry) {
	m.dead.Set(e.key, nil, struct{}{})
	m.deadPublished = nil
}

// unbury takes out the entry of a key that lives again, or that the index drops.
func (m *Machine) unbury(e *keyEntry) {
	m.dead.Delete(e.key)
	m.deadPublished = nil
}

// publishDead gives a tree of the dead entries that does not change any more.
func (m *Machine) publishDead() *keySet {
	if m.deadPublished == nil {
		m.deadPublished = m.dead.Copy()
	}
	return m.deadPublished
}

// living counts the keys of the range at the newest revision.
func (r *reader) living(keys schema.KeyRange) int64 {
	switch {
	case keys.Empty():
		return 0
	case keys.Single():
		if e := r.peek(keys.From); e != nil && e.alive() {
			return 1
		}
		return 0
	}
	return entriesOf(r.tree.keys(), keys) - entriesOf(r.dead, keys)
}

// livingAt counts the keys of the range at a revision that the countLog reaches.
func (r *reader) livingAt(keys schema.KeyRange, at proto.Revision) int64 {
	return r.living(keys) - r.counts.growth(keys, at)
}

// entriesOf counts the entries of a tree in a range of more than one key.
func entriesOf[R comparable](t *keytree.Tree[R], keys schema.KeyRange) int64 {
	end := t.Len()
	if !schema.OpenEnded(keys) {
		end = t.Rank(keys.To)
	}
	return int64(max(0, end-t.Rank(keys.From)))
}

// counting decides when a walk that goes on only to count ends early.
type counting struct {
	recent bool // the countLog reaches the revision that is read
	walked int
	cut    bool // the walk has ended early: the count is livingAt
}

// goOn reports whether to walk on for the count: so much walking costs no more than two positions.
func (c *counting) goOn() bool {
	c.walked++
	c.cut = c.recent && c.walked > countWalkMax
	return !c.cut
}
