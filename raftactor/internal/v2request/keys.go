package v2request

import (
	"crypto/sha256"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	// root holds the keys of v2 clients. etcd neither replaces nor deletes it.
	root = "/1"
	// never is the expiry of a key without a TTL.
	never = math.MaxInt64
	// inOrderDigits is the length of the names that etcd gives to the keys of a POST.
	inOrderDigits = 20
)

type digest [16]byte

func digestOf(value string) digest {
	sum := sha256.Sum256([]byte(value))
	return digest(sum[:])
}

// Change is what one entry does to the keys of v2 clients. It holds no value, so all changes of a long log fit into
// memory.
type Change struct {
	// Index is the entry's.
	Index uint64
	// Start is set if the entry changes no key, but announces a member's start.
	Start Start

	// request has a clean path, and no values.
	request          Request
	value, prevValue digest
	comparesValue    bool
}

// ChangeOf returns false for an entry that neither concerns the keys nor announces a start.
func ChangeOf(e *raftpb.Entry) (Change, bool) {
	if e.GetType() != raftpb.EntryNormal {
		return Change{}, false
	}
	r, isV2 := Decode(e.GetData())
	if !isV2 {
		start, ok := v3Start(e.GetData())
		return Change{Index: e.GetIndex(), Start: start}, ok
	}
	if start, ok := v2Start(r); ok {
		return Change{Index: e.GetIndex(), Start: start}, true
	}
	c := Change{Index: e.GetIndex(), request: r, value: digestOf(r.Value), prevValue: digestOf(r.PrevValue),
		comparesValue: r.PrevValue != ""}
	c.request.Path = path.Clean(r.Path)
	c.request.Value = ""
	c.request.PrevValue = ""
	writes := r.Method == Put || r.Method == Delete
	return c, r.Method == Sync || r.Method == Post && c.request.Path == root ||
		(writes || r.Method == Post) && strings.HasPrefix(c.request.Path, root+"/")
}

// Keys are those that clients of the v2 API may have left in the v2 store. The zero value has none.
//
// The log does not say whether a request succeeded. So each key has all the values that it may hold, and is gone once
// each of them is deleted or expired. For example, a lock that was taken as "m1" is gone after a deletion with
// prevValue=m1. A deletion with prevIndex removes nothing, because the store's indexes are not in the log.
type Keys struct {
	// keys has the path of each key. A path that ends in a slash stands for the in-order keys of that directory.
	keys map[string]*key
	// deleted has the paths of the in-order keys that were deleted, so that a second deletion does not count.
	deleted map[string]bool
	// now is the time of the last SYNC, with which the leader expires keys.
	now int64
}

type key struct {
	values map[digest]bool
	// inOrder counts the in-order keys. The log has their names only where they are deleted.
	inOrder int
	expires int64
}

// Add notes a key of a snapshot. A zero time means that it does not expire.
func (k *Keys) Add(name, value string, expires time.Time) {
	added := k.create(name)
	added.values[digestOf(value)] = true
	added.expires = never
	if !expires.IsZero() {
		added.expires = expires.UnixNano()
	}
}

// Any reports whether a key may be left.
func (k *Keys) Any() bool {
	for name := range k.keys {
		if k.find(name) != nil {
			return true
		}
	}
	return false
}

// Paths returns the keys that may be left, in order.
func (k *Keys) Paths() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.keys)), func(name string) bool { return k.find(name) == nil })
}

// find returns nil for a key that is gone, and forgets it.
func (k *Keys) find(name string) *key {
	found := k.keys[name]
	if found != nil && (found.expires <= k.now || len(found.values) == 0 && found.inOrder == 0) {
		delete(k.keys, name)
		return nil
	}
	return found
}

func (k *Keys) create(name string) *key {
	if k.keys == nil {
		k.keys = map[string]*key{}
		k.deleted = map[string]bool{}
	}
	if k.find(name) == nil {
		k.keys[name] = &key{values: map[digest]bool{}}
	}
	return k.keys[name]
}

// Apply follows a change.
func (k *Keys) Apply(c Change) {
	switch r := c.request; {
	case r.Method == Sync:
		k.now = r.Time
	case r.Method == Post && !r.Dir:
		queue := k.create(r.Path + "/")
		queue.inOrder++
		queue.lastUntil(r.Expiration)
	case r.Method == Put:
		k.put(c)
	case r.Method == Delete:
		k.delete(c)
	}
}

// lastUntil notes a request that may have given the key this expiry. Zero means none.
func (key *key) lastUntil(expiration int64) {
	if expiration == 0 {
		expiration = never
	}
	key.expires = max(key.expires, expiration)
}

func (k *Keys) put(c Change) {
	r, old := c.request, k.find(c.request.Path)
	if queue := k.queueOf(r.Path); queue != nil {
		queue.lastUntil(r.Expiration)
	}
	updates := !r.MustNotExist && (r.MustExist || r.Refresh || r.PrevIndex != 0 || c.comparesValue)
	switch {
	case updates && (old == nil || c.comparesValue && !old.values[c.prevValue]):
		return // it fails
	case updates && r.Refresh:
		old.lastUntil(r.Expiration)
		return
	case !updates && r.Dir:
		return // an empty directory holds no data
	case !updates && !r.MustNotExist:
		delete(k.keys, r.Path)
	case updates && c.comparesValue && r.PrevIndex == 0:
		delete(old.values, c.prevValue)
	}
	written := k.create(r.Path)
	written.values[c.value] = true
	written.lastUntil(r.Expiration)
}

func (k *Keys) delete(c Change) {
	r, old := c.request, k.find(c.request.Path)
	if r.PrevIndex != 0 || c.comparesValue {
		if old != nil && r.PrevIndex == 0 {
			delete(old.values, c.prevValue)
		}
		return
	}
	if queue := k.queueOf(r.Path); queue != nil && old == nil && !k.deleted[r.Path] {
		queue.inOrder--
	}
	if isInOrder(r.Path) && k.deleted != nil {
		k.deleted[r.Path] = true
	}
	delete(k.keys, r.Path)
	if r.Recursive {
		prefix := r.Path + "/"
		maps.DeleteFunc(k.keys, func(name string, _ *key) bool { return strings.HasPrefix(name, prefix) })
	}
}

// queueOf returns the in-order keys of which the path may name one, or nil.
func (k *Keys) queueOf(name string) *key {
	if !isInOrder(name) {
		return nil
	}
	return k.find(path.Dir(name) + "/")
}

func isInOrder(name string) bool {
	base := path.Base(name)
	return len(base) == inOrderDigits && strings.Trim(base, "0123456789") == ""
}
