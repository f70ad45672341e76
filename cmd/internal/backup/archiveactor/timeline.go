package archiveactor

import (
	"slices"
	"sort"
	"time"

	"troupe/cmd/internal/backup/archive"
	"troupe/proto"
)

// timeline has the moments that the member has been in and the archive lacks, by index. Raft entries carry no time, so
// an entry gets that of the first moment that includes it.
type timeline struct {
	marks []archive.Moment
	// coarseness is the binary logarithm of the resolution in milliseconds.
	coarseness int
}

// add appends a moment. It replaces the last one if both are in the same step of the resolution.
func (t *timeline) add(m archive.Moment) {
	if n := len(t.marks); n > 0 {
		last := &t.marks[n-1]
		if m.Index <= last.Index {
			return
		}
		if last.Time.UnixMilli()>>t.coarseness == m.Time.UnixMilli()>>t.coarseness {
			*last = m
			return
		}
	}
	if t.marks = append(t.marks, m); len(t.marks) < marksMax {
		return
	}
	all := t.marks
	t.marks, t.coarseness = all[:0], t.coarseness+1
	for _, m := range all {
		t.add(m)
	}
}

// trim forgets the moments up to an index.
func (t *timeline) trim(through proto.Index) {
	if t.marks = slices.Delete(t.marks, 0, countThrough(t.marks, through)); len(t.marks) < marksMax/4 {
		t.coarseness = 0
	}
}

// countThrough returns how many of the moments are at or before an index.
func countThrough(marks []archive.Moment, index proto.Index) int {
	return sort.Search(len(marks), func(i int) bool { return marks[i].Index > index })
}

// stored returns a moment as a header holds it.
func stored(m archive.Moment) archive.Moment {
	m.Time = m.Time.Truncate(time.Millisecond).UTC()
	return m
}
