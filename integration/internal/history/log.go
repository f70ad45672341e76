package history

import (
	"fmt"
	"slices"
	"sort"

	"github.com/tidwall/btree"
)

// span is the keys from one up to another. An empty end is no bound.
type span struct{ from, end string }

// spanOf follows the API: without an end it is one key, and a zero byte means no bound.
func spanOf(key, end []byte) span {
	switch string(end) {
	case "":
		return only(string(key))
	case "\x00":
		return span{string(key), ""}
	}
	return span{string(key), string(end)}
}

func only(key string) span { return span{key, key + "\x00"} }

// under returns the keys with a prefix, which must not end in the byte 0xff. No key is empty.
func under(prefix string) span {
	if prefix == "" {
		return span{from: "\x00"}
	}
	end := []byte(prefix)
	end[len(end)-1]++
	return span{prefix, string(end)}
}

func (s span) has(key string) bool { return s.from <= key && (s.end == "" || key < s.end) }

func (s span) contains(other span) bool {
	return s.from <= other.from && (s.end == "" || other.end != "" && other.end <= s.end)
}

func (s span) overlaps(other span) bool { return s.has(other.from) || other.has(s.from) }

// change is a put or a deletion of one key, as far as it is known.
type change struct {
	key      string
	revision int64
	deleted  bool
	// value and lease count only with hasValue.
	value    string
	lease    int64
	hasValue bool
	// create and version are 0 while they are unknown.
	create, version int64
	// source is the call that made the change if it said so, or else what showed the change first.
	source evidence
}

// partial reports whether something about a put is unknown.
func (c *change) partial() bool { return !c.hasValue || c.version == 0 }

// agrees reports whether two accounts can be of the same change.
func (c *change) agrees(other *change) bool {
	return c.key == other.key && c.revision == other.revision && c.deleted == other.deleted &&
		(!c.hasValue || !other.hasValue || c.value == other.value && c.lease == other.lease) &&
		(c.version == 0 || other.version == 0 || c.version == other.version && c.create == other.create)
}

func (c *change) String() string {
	if c.deleted {
		return fmt.Sprintf("the deletion of %q at revision %d", c.key, c.revision)
	}
	return fmt.Sprintf("the put of %q at revision %d", c.key, c.revision)
}

// log holds every change that is known.
type log struct {
	// byKey has each key's changes in the order of their revisions.
	byKey      btree.Map[string, []*change]
	byRevision map[int64][]*change
	// revisions are the keys of byRevision in their order. They are set by replay.
	revisions []int64
}

// between returns the revisions above after, and at or below through. A wrong answer can name any number, so counting
// up to it might not end.
func (l *log) between(after, through int64) []int64 {
	count := func(limit int64) int {
		return sort.Search(len(l.revisions), func(i int) bool { return l.revisions[i] > limit })
	}
	return l.revisions[count(after):count(max(after, through))]
}

// add returns the change that the log has for the same key and revision, which is c itself if there was none.
func (l *log) add(c *change) *change {
	changes, _ := l.byKey.Get(c.key)
	n := countThrough(changes, c.revision)
	if n > 0 && changes[n-1].revision == c.revision {
		return changes[n-1]
	}
	l.byKey.Set(c.key, slices.Insert(changes, n, c))
	l.byRevision[c.revision] = append(l.byRevision[c.revision], c)
	return c
}

// countThrough returns how many of a key's changes are at or below a revision.
func countThrough(changes []*change, revision int64) int {
	return sort.Search(len(changes), func(i int) bool { return changes[i].revision > revision })
}

// last returns a key's newest change at or below a revision, or nil.
func (l *log) last(key string, revision int64) *change {
	changes, _ := l.byKey.Get(key)
	if n := countThrough(changes, revision); n > 0 {
		return changes[n-1]
	}
	return nil
}

// get returns the put that a key holds at a revision, or nil.
func (l *log) get(key string, revision int64) *change {
	if last := l.last(key, revision); last != nil && !last.deleted {
		return last
	}
	return nil
}

// list returns the puts that the keys of a span hold at a revision, in the order of the keys.
func (l *log) list(keys span, revision int64) (live []*change) {
	l.byKey.Ascend(keys.from, func(key string, changes []*change) bool {
		if !keys.has(key) {
			return false
		}
		if n := countThrough(changes, revision); n > 0 && !changes[n-1].deleted {
			live = append(live, changes[n-1])
		}
		return true
	})
	return live
}

// nextDeletion returns a key's first deletion after a revision, or nil.
func (l *log) nextDeletion(key string, revision int64) *change {
	changes, _ := l.byKey.Get(key)
	for _, c := range changes[countThrough(changes, revision):] {
		if c.deleted {
			return c
		}
	}
	return nil
}
