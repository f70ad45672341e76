package v2request

import (
	"maps"
	"path"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
)

// Change is what one entry does to the keys of v2 clients. It holds no value, so all changes of a long log fit into
// memory.
type Change struct {
	// Index is the entry's.
	Index uint64

	key                string
	deletes, recursive bool
}

// ChangeOf returns false for an entry that neither may create a key nor is sure to delete one. The log does not say
// whether a request succeeded, so every write counts and no conditional deletion does.
func ChangeOf(e *raftpb.Entry) (Change, bool) {
	r, ok := Decode(e.GetData())
	if !ok || e.GetType() != raftpb.EntryNormal || !strings.HasPrefix(r.Path+"/", "/1/") {
		return Change{}, false
	}
	change := Change{Index: e.GetIndex(), key: path.Clean(r.Path), deletes: r.Method == Delete, recursive: r.Recursive}
	if r.Method == Post {
		change.key += "/" // stands for the key that etcd creates in this directory, under a name of its choice
		return change, true
	}
	isRoot := change.key == "/1" // etcd neither replaces nor deletes it
	return change, !isRoot && (r.Method == Put || r.Method == Delete && !r.Conditional)
}

// Keys are the paths that clients of the v2 API may have left in the v2 store. None expires.
type Keys map[string]bool

// Apply follows a change.
func (keys Keys) Apply(c Change) {
	if !c.deletes {
		keys[c.key] = true
		return
	}
	delete(keys, c.key)
	if c.recursive {
		prefix := c.key + "/"
		maps.DeleteFunc(keys, func(key string, _ bool) bool { return strings.HasPrefix(key, prefix) })
	}
}
