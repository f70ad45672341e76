package mvcc

import (
	"slices"
	"sync"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

const (
	// countMarksMax is how many paginated lists at old revisions can have a remembered count at once. If more lists are in
	// progress, a page may have to walk all remaining keys of its list to count them.
	countMarksMax = 256
	// countMarkBytesMax limits the total length of the two keys of a countMark. A count with longer keys is not
	// remembered.
	countMarkBytesMax = 4 << 10
)

// countMark remembers the number of keys that a range had at a past revision. That number never changes.
type countMark struct {
	from, to string
	at       proto.Revision
	count    int64
}

// countMarks remembers the count of the latest page of each paginated list whose revision is too old for the countLog.
// All published states share one countMarks.
type countMarks struct {
	mu sync.Mutex
	// marks is ordered from the oldest mark to the newest.
	marks []countMark
}

// take removes and returns the mark (the remembered count of keys) of the nearest earlier page of the same paginated
// list. That is the mark with the same revision and the same range end whose start is closest to keys.From without
// being greater.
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

// livingLongAgo counts the keys that a range had at a revision that is too old for the countLog, the log of recent
// creations and deletions. If an earlier page of the same paginated list has left its count in a countMark,
// livingLongAgo walks only the keys between the starts of the two pages, and subtracts them from that count. If there
// is no mark, or the range itself has fewer keys, it walks the range.
func (r *reader) livingLongAgo(keys schema.KeyRange, at proto.Revision) (count int64) {
	mark, found := r.counts.older.take(keys, at)
	// If this page starts at the key "\x00", passed is open-ended, because that key as a range's end means "no end".
	passed := schema.NewKeyRange([]byte(mark.from), keys.From)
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
