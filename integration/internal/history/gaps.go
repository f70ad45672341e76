package history

import (
	"cmp"
	"slices"
	"sort"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// gaps are the revisions whose changes may be unknown: no answer claims them, and no watch of all checked keys has
// passed them. They ascend, and the last has no end.
type gaps []revisions

// revisions are those from first to last.
type revisions struct{ first, last int64 }

func (c *checker) findGaps() {
	var known []revisions
	for revision := range c.writers {
		known = append(known, revisions{revision, revision})
	}
	for _, w := range c.watches {
		if len(w.request.Filters) == 0 && w.keys().contains(c.scope) {
			known = append(known, w.passed())
		}
	}
	slices.SortFunc(known, func(a, b revisions) int { return cmp.Compare(a.first, b.first) })
	next := max(c.Base, 1) + 1 // an empty store is at revision 1
	for _, r := range known {
		if r.first > next {
			c.gaps = append(c.gaps, revisions{next, r.first - 1})
		}
		next = max(next, r.first, r.last+1)
	}
	c.gaps = append(c.gaps, revisions{next, unbounded})
}

// between reports whether a revision above after, and at or below through, is in a gap.
func (g gaps) between(after, through int64) bool {
	n := sort.Search(len(g), func(i int) bool { return g[i].last > after })
	return after < through && g[n].first <= through
}

// candidate is a write by an operation that has not said what it did.
type candidate struct {
	*operation
	keys    span
	deletes bool
}

// candidates finds such writes by their keys.
type candidates struct {
	byKey map[string][]candidate
	// ranges are the deletions of more than one key.
	ranges []candidate
}

func (c *candidates) add(op *operation) {
	for _, s := range slices.Concat(possibleSteps(op.txn, func(*pb.TxnRequest, bool) bool { return true })...) {
		put, deletion := s.GetRequestPut(), s.GetRequestDeleteRange()
		switch {
		case put != nil:
			key := string(put.Key)
			c.byKey[key] = append(c.byKey[key], candidate{op, only(key), false})
		case deletion == nil:
		case len(deletion.RangeEnd) == 0:
			key := string(deletion.Key)
			c.byKey[key] = append(c.byKey[key], candidate{op, only(key), true})
		default:
			c.ranges = append(c.ranges, candidate{op, spanOf(deletion.Key, deletion.RangeEnd), true})
		}
	}
}

// of returns the candidates that write a key.
func (c *candidates) of(key string) []candidate {
	others := slices.DeleteFunc(slices.Clone(c.ranges), func(r candidate) bool { return !r.keys.overlaps(only(key)) })
	return append(others, c.byKey[key]...)
}

// hidden says what a gap may have done to a key.
type hidden struct{ put, deletion bool }

// mayHide returns what may have happened to a key between its last known change and a revision, unseen.
func (c *checker) mayHide(key string, revision int64) (h hidden) {
	last := cmp.Or(c.log.last(key, revision), &change{})
	if !c.gaps.between(last.revision, revision) {
		return h
	}
	if len(c.contenders[key]) > 0 {
		c.exceptionsUsed.Add(unseenWrite, 1)
		return hidden{put: true, deletion: true}
	}
	heard := c.timeline.heard(revision)
	for _, write := range c.candidates.of(key) {
		if write.applied == 0 && write.begin < heard && (write.unknown() || write.response != nil) {
			h.put = h.put || !write.deletes
			h.deletion = h.deletion || write.deletes
		}
	}
	h.deletion = h.deletion || !last.deleted && c.mayHaveExpired(last, heard)
	c.exceptionsUsed.If(unseenWrite, h.put || h.deletion)
	return h
}

// mayHaveExpired reports whether the end of a lease may have deleted a put by a moment.
func (c *checker) mayHaveExpired(put *change, by time.Duration) bool {
	return put.lease != 0 && c.lease(put.lease).promiseBeyond(by, never) == nil
}

// exact reports whether the log has all that happened to some keys up to a revision.
func (c *checker) exact(keys span, revision int64) bool {
	if !c.scope.contains(keys) {
		return false
	}
	if !c.gaps.between(0, revision) {
		return true
	}
	if keys == only(keys.from) {
		return c.mayHide(keys.from, revision) == hidden{}
	}
	var suspects []string
	for _, put := range c.log.list(keys, revision) {
		suspects = append(suspects, put.key)
	}
	for key := range c.candidates.byKey {
		suspects = append(suspects, key)
	}
	for key := range c.contenders {
		suspects = append(suspects, key)
	}
	return !slices.ContainsFunc(suspects, func(key string) bool {
		return keys.has(key) && c.mayHide(key, revision) != hidden{}
	})
}
