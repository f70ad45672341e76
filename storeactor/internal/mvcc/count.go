package mvcc

import (
	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// The number of keys in a range, without a walk over them.
//
// The API counts all keys of a range, whatever the limit: a client that reads a million keys in pages would have the
// whole rest counted for each page. The tree knows how many living keys come before any key, so those between two keys
// are a subtraction. That gives the newest revision's count, and the countLog leads from it to recent ones. A list
// of an older revision is walked once, and its later pages go on from a countMark.

// living counts the keys of the range at the newest revision.
func (r *reader) living(keys schema.KeyRange) int64 {
	tree := r.tree.keys()
	switch {
	case keys.Empty():
		return 0
	case keys.Single():
		if e := r.peek(keys.From); e != nil && e.alive() {
			return 1
		}
		return 0
	case schema.OpenEnded(keys):
		return int64(tree.Live() - tree.Rank(keys.From))
	}
	return int64(max(0, tree.Rank(keys.To)-tree.Rank(keys.From)))
}

// livingAt counts the keys of the range at a revision.
func (r *reader) livingAt(keys schema.KeyRange, at proto.Revision) int64 {
	if at < r.counts.since {
		return r.livingLongAgo(keys, at)
	}
	return r.living(keys) - r.counts.growth(keys, at)
}

// counting decides when a walk that goes on only to count ends early.
type counting struct {
	walked int
	cut    bool // the walk has ended early: the count is livingAt
}

// goOn reports whether to walk on for the count: so much walking costs no more than two positions.
func (c *counting) goOn() bool {
	c.walked++
	c.cut = c.walked > countWalkMax
	return !c.cut
}
