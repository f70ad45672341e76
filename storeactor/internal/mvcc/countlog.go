package mvcc

import (
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

const (
	// countLogBytesMax bounds a countLog: 4,000 to 8,000 changes of 80-byte keys.
	countLogBytesMax = 1 << 20
	// countChangeBytes is the size of a countChange without its key.
	countChangeBytes = 40
)

// countLog lists the latest creations and deletions of keys, so that the count at a recent revision follows from the
// current count. Every page of a list but the first is read at such a revision.
//
// A copy is immutable: the store appends only beyond the copy's length, and trims into a new array.
type countLog struct {
	// since is the revision after which no change is missing.
	since   proto.Revision
	changes []countChange
	bytes   int
	// older serves the revisions before since.
	older *countMarks
}

func newCountLog(since proto.Revision) countLog {
	return countLog{since: since, older: new(countMarks)}
}

// countChange is the creation (+1) or deletion (-1) of a key.
type countChange struct {
	key      []byte
	revision proto.Revision
	delta    int64
}

// add appends a change, and drops the older half of a full log.
func (l *countLog) add(key []byte, revision proto.Revision, delta int64) {
	l.changes = append(l.changes, countChange{key, revision, delta})
	l.bytes += countChangeBytes + len(key)
	if l.bytes <= countLogBytesMax {
		return
	}
	kept := l.changes
	for ; l.bytes > countLogBytesMax/2; kept = kept[1:] {
		l.since = kept[0].revision
		l.bytes -= countChangeBytes + len(kept[0].key)
	}
	l.changes = append(make([]countChange, 0, len(l.changes)), kept...)
}

// growth returns how many keys the range has gained after a revision, which must be at least since.
func (l *countLog) growth(keys schema.KeyRange, after proto.Revision) (n int64) {
	for _, c := range slices.Backward(l.changes) {
		if c.revision <= after {
			break
		}
		if keys.Contains(c.key) {
			n += c.delta
		}
	}
	return n
}
