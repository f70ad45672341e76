package mvcc

import (
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

const (
	// countLogBytesMax bounds the memory of a countLog. A log that has filled up holds between 4,000 and 8,000 changes if
	// the keys have 80 bytes.
	countLogBytesMax = 1 << 20
	// countChangeBytes is the size of a countChange without its key.
	countChangeBytes = 40
)

// countLog lists the latest creations and deletions of keys. With that list, the number of keys in a range at a recent
// revision can be derived from the current number, without a walk of the range. A paginated list needs this count for
// every page but the first, because those pages are read at the first page's revision.
//
// A copy of a countLog never changes. The store appends only beyond the copy's length, and moves the changes to a new
// array when it trims the log.
type countLog struct {
	// since is the oldest revision that the log can serve: the log has all changes after that revision.
	since   proto.Revision
	changes []countChange
	bytes   int
	// older is used to count keys at the revisions before since.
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

// add appends a change. If the log then exceeds countLogBytesMax, add drops the older half of the changes.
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

// growth returns the number of keys that were created in the range after the given revision, less the number that were
// deleted. The revision must be at least l.since.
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
