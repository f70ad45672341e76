// Package changes groups the watch events of a key range by key, for `troupectl history --summary` and the web console.
// Each key gets one row, so a key that is written every second does not crowd out a key that was changed once.
package changes

import (
	"cmp"
	"maps"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

const (
	// summaryBytesMax limits the size of a Summary. Each key counts as the length of its name plus keyOverheadBytes, so
	// about 100,000 keys fit. Add lets a Summary grow to twice this limit before it calls Trim, because each Trim sorts
	// all keys.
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

// KindOf returns the kind of a change, given the key's state after the change. For a deletion, after is nil or has
// version 0.
func KindOf(after *mvccpb.KeyValue) Kind {
	switch after.GetVersion() {
	case 0:
		return Deleted
	case 1:
		return Created
	}
	return Changed
}

// Key describes the last change of one key, and counts all of that key's changes.
type Key struct {
	Name     string
	Kind     Kind
	Revision int64
	Count    int64
	// Recreated means that the key was deleted and then written again within the summarized events.
	Recreated bool
}

// Summary collects the last change and the number of changes of each key. It stores no values. The zero Summary is
// empty and ready for use.
type Summary struct {
	// Compacted is 0, or the compacted revision if the cluster no longer had all requested events. Of the changes before
	// that revision, the summary contains only those that wrote a value which is still current. Such changes are found by
	// scanning the keys.
	Compacted int64
	// Unexamined is empty, or the key at which the scan for changes before Compacted stopped early. Those changes are
	// missing for the keys from Unexamined on. Stopped is the error that ended the scan.
	Unexamined string
	Stopped    error
	// Dropped is 0, or the highest revision among the keys that Trim has dropped because there were too many. Keys and
	// counts are incomplete up to that revision.
	Dropped int64

	keys  map[string]Key
	bytes int
}

// Add adds one event to the summary. The events of each key must be added in the order of their revisions.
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

// Join trims other, and adds its keys to s. The two summaries must have no key in common. Join does not trim the
// result: each summary has been limited separately, so the keys of one never displace the keys of the other.
func (s *Summary) Join(other *Summary) {
	if s.keys == nil {
		s.keys = map[string]Key{}
	}
	other.Trim()
	maps.Copy(s.keys, other.keys)
	s.bytes += other.bytes
	s.Dropped = max(s.Dropped, other.Dropped)
}

// Trim drops the least recently changed keys until the summary fits summaryBytesMax. Call it after the last Add.
// Otherwise the number of keys would depend on when Add last trimmed the summary, and a longer period could list fewer
// keys than a shorter one.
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
