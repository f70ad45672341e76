package mvcc

import (
	"slices"
	"sync"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

const (
	// countMarksMax is how many lists of old revisions can be under way before a page has to walk the rest of its list.
	countMarksMax = 256
	// countMarkBytesMax bounds the two keys of a mark.
	countMarkBytesMax = 4 << 10
)

// countMark is the number of keys that a range had at a past revision, which never changes.
type countMark struct {
	from, to string
	at       proto.Revision
	count    int64
}

// countMarks has the count of the last page of each list that the countLog no longer reaches. All states share it.
type countMarks struct {
	mu sync.Mutex
	// marks begins with the oldest.
	marks []countMark
}

// take removes the mark of the nearest earlier page: of the same revision and end, and with the latest start.
func (c *countMarks) take(keys schema.KeyRange, at proto.Revision) (mark countMark, found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	nearest := -1
	for i, m := range c.marks {
		earlierPage := m.at == at && m.to == string(keys.To) && m.from <= string(keys.From)
		if earlierPage && m.from >= mark.from {
			nearest = i
			mark = m
		}
	}
	if nearest < 0 {
		return mark, false
	}
	c.marks = slices.Delete(c.marks, nearest, nearest+1)
	return mark, true
}

func (c *countMarks) add(keys schema.KeyRange, at proto.Revision, count int64) {
	if len(keys.From)+len(keys.To) > countMarkBytesMax {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.marks) == countMarksMax {
		c.marks = slices.Delete(c.marks, 0, 1)
	}
	c.marks = append(c.marks, countMark{from: string(keys.From), to: string(keys.To), at: at, count: count})
}

// livingLongAgo counts the keys of a range at a revision that the countLog does not reach. If an earlier page has left
// a mark, it walks only the keys between the two pages, unless those are more than the range has.
func (r *reader) livingLongAgo(keys schema.KeyRange, at proto.Revision) (count int64) {
	mark, found := r.counts.older.take(keys, at)
	passed := schema.NewKeyRange([]byte(mark.from), keys.From) // open-ended if this page starts at the byte 0
	switch {
	case found && mark.from == string(keys.From):
		count = mark.count
	case found && !schema.OpenEnded(passed) && r.living(passed) <= r.living(keys):
		count = mark.count - r.countByWalk(passed, at)
	default:
		count = r.countByWalk(keys, at)
	}
	r.counts.older.add(keys, at, count)
	return count
}

func (r *reader) countByWalk(keys schema.KeyRange, at proto.Revision) (count int64) {
	r.visit(keys, func(e *keyEntry) bool {
		if _, alive := e.get(at); alive {
			count++
		}
		return true
	})
	return count
}
