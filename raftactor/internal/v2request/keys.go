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
	// root is the directory of the v2 store that holds the clients' keys. etcd neither replaces nor deletes it.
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

// Change is the effect of one log entry on the keys of v2 clients, or an entry's announcement that a member has
// started. It holds digests instead of values, so that all changes of a long log fit into memory.
type Change struct {
	// Index is the index of the log entry.
	Index uint64
	// Start is set if the entry changes no key, but announces a member's start.
	Start Start

	// request is the entry's request, with its path cleaned and its values removed.
	request          Request
	value, prevValue digest
	comparesValue    bool
}

// ChangeOf returns the Change of an entry. It returns false if the entry neither affects v2 clients' keys nor
// announces a member's start.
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

// Keys is the set of keys that clients of the v2 API may have left in the v2 store. The zero value is empty.
//
// The log does not record whether a request succeeded. So Keys tracks every value that a key may hold, and regards
// the key as gone once each of these values has been deleted or has expired. For example, a lock that was taken with
// the value "m1" is gone after a deletion with prevValue=m1. A deletion with prevIndex removes nothing from the set,
// because the v2 store's indexes are not in the log.
type Keys struct {
	// keys is indexed by path. A path that ends in a slash stands for all in-order keys of that directory, which are the
	// keys that POST requests create.
	keys map[string]*key
	// deleted has the paths of the in-order keys that were deleted, so that a second deletion does not count.
	deleted map[string]bool
	// now is the time in the last SYNC request. etcd's leader proposes those requests to expire keys.
	now int64
}

type key struct {
	values map[digest]bool
	// inOrder counts a directory's in-order keys. They can only be counted, because the log contains the name of such a
	// key only in the request that deletes it.
	inOrder int
	expires int64
}

// Add adds a key from a snapshot. A zero expires means that the key does not expire.
func (k *Keys) Add(name, value string, expires time.Time) {
	added := k.create(name)
	added.values[digestOf(value)] = true
	added.expires = never
	if !expires.IsZero() {
		added.expires = expires.UnixNano()
	}
}

// Any reports whether any key may still exist.
func (k *Keys) Any() bool {
	for name := range k.keys {
		if k.find(name) != nil {
			return true
		}
	}
	return false
}

// Paths returns the sorted paths of the keys that may still exist.
func (k *Keys) Paths() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.keys)), func(name string) bool { return k.find(name) == nil })
}

// find returns the key with the given path, or nil. A key that has expired or has no possible value left is removed
// from the set.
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

// Apply updates the set with a change.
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

// lastUntil extends the key's lifetime to expiration, for a request that may have set this expiry. An expiration of 0
// means that the key never expires.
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
		return // the request's condition cannot hold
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

// queueOf returns the record that counts the in-order keys of name's directory, which are the numbered keys that v2
// POST requests create. It returns nil if name does not look like an in-order key, or if the directory has none.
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
