// Package changes groups the events of a range by key, for history --summary and the console. A key that is written
// every second then takes one row, like the key that somebody has changed once.
package changes

import (
	"cmp"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	// summaryBytesMax bounds a Summary, in which a key takes its name and keyOverheadBytes: about 100,000 keys.
	// Until its last Trim, a Summary may have twice as many, so that it sorts them rarely.
	summaryBytesMax  = 16 << 20
	keyOverheadBytes = 120
)

// Kind is what a change did to its key.
type Kind string

// The kinds of change.
const (
	Created Kind = "created"
	Changed Kind = "changed"
	Deleted Kind = "deleted"
)

// KindOf returns the kind of the change that left a key as given. A deleted key is nil or has version 0.
func KindOf(after *mvccpb.KeyValue) Kind {
	switch after.GetVersion() {
	case 0:
		return Deleted
	case 1:
		return Created
	}
	return Changed
}

// Key is the last change of a key, with the number of all its changes.
type Key struct {
	Name     string
	Kind     Kind
	Revision int64
	Count    int64
	// Recreated says that one of the changes follows a deletion.
	Recreated bool
}

// Summary keeps no values. Its zero value is empty.
type Summary struct {
	// Compacted, unless 0, is the revision before which the cluster no longer had the wanted events. Of that
	// time, the summary has only the changes whose values are still current.
	Compacted int64
	// Unexamined, unless empty, is the key from which on even those are missing, and Stopped says why.
	Unexamined string
	Stopped    error
	// Dropped, unless 0, is the revision up to which keys and counts are incomplete, because the keys were too many.
	Dropped int64

	keys  map[string]Key
	bytes int
}

// Add takes the events of each key in the order of their revisions.
func (s *Summary) Add(event *mvccpb.Event) {
	if s.keys == nil {
		s.keys = map[string]Key{}
	}
	key, known := s.keys[string(event.Kv.GetKey())]
	if !known {
		key.Name = string(event.Kv.GetKey())
		s.bytes += len(key.Name) + keyOverheadBytes
	}
	key.Recreated = key.Recreated || key.Kind == Deleted
	key.Kind = KindOf(event.Kv)
	key.Revision = event.Kv.GetModRevision()
	key.Count++
	s.keys[key.Name] = key
	if s.bytes > 2*summaryBytesMax {
		s.Trim()
	}
}

// Join trims and adds a summary of other keys. Each has had its own bound, so the keys of neither displace the other's.
func (s *Summary) Join(other *Summary) {
	if s.keys == nil {
		s.keys = map[string]Key{}
	}
	other.Trim()
	maps.Copy(s.keys, other.keys)
	s.bytes += other.bytes
	s.Dropped = max(s.Dropped, other.Dropped)
}

// Trim keeps the newest keys that fit the bound. Call it after the last Add. Otherwise the number of keys depends on
// when Add has last trimmed them, and a longer period can list fewer.
func (s *Summary) Trim() {
	if s.bytes <= summaryBytesMax {
		return
	}
	for _, key := range slices.Backward(s.Keys()) {
		if s.bytes <= summaryBytesMax {
			return
		}
		delete(s.keys, key.Name)
		s.bytes -= len(key.Name) + keyOverheadBytes
		s.Dropped = max(s.Dropped, key.Revision)
	}
}

// Keys returns the keys, the most recently changed first.
func (s *Summary) Keys() []Key {
	return slices.SortedFunc(maps.Values(s.keys), func(a, b Key) int {
		return cmp.Or(cmp.Compare(b.Revision, a.Revision), cmp.Compare(a.Name, b.Name))
	})
}
