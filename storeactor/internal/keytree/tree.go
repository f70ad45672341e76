package keytree

import "sync/atomic"

// Tree maps each key to a few bytes of data and a reference; the zero R means no reference. It has no lock: one
// goroutine changes a tree, while any number may read the copies that it has made.
type Tree[R comparable] struct {
	root  *node[R]
	owner uint64
}

// owners issues the numbers by which a tree knows the nodes that it does not share.
var owners atomic.Uint64

// New returns an empty tree.
func New[R comparable]() *Tree[R] { return &Tree[R]{root: &node[R]{}, owner: owners.Add(1)} }

// Copy returns an independent tree in constant time. It counts as a change of t.
func (t *Tree[R]) Copy() *Tree[R] {
	t.owner = owners.Add(2)
	return &Tree[R]{root: t.root, owner: t.owner - 1}
}

// Len returns the number of keys.
func (t *Tree[R]) Len() int { return t.root.keys }

// Get looks a key up. The data is read-only, and valid until the tree changes.
func (t *Tree[R]) Get(key []byte) (data []byte, ref R, found bool) {
	n := t.root
	for !n.leaf() {
		n = n.children[n.childFor(key)]
	}
	p := n.seek(key)
	if !p.found {
		return nil, ref, false
	}
	r, _ := decode(n.records, p.offset)
	if r.hasRef {
		ref = n.refs[p.refs]
	}
	return r.data, ref, true
}

// Rank returns the number of keys that are less than key.
func (t *Tree[R]) Rank(key []byte) int {
	n, rank := t.root, 0
	for !n.leaf() {
		i := n.childFor(key)
		for _, child := range n.children[:i] {
			rank += child.keys
		}
		n = n.children[i]
	}
	return rank + n.seek(key).keys
}

// Ascend calls f for each key that is at least from, in order, until f returns false. Key and data are read-only, and
// valid during the call. f must not change the tree.
func (t *Tree[R]) Ascend(from []byte, f func(key, data []byte, ref R) bool) {
	t.root.ascend(from, make([]byte, 0, editBytes/2), f)
}

// Set inserts or replaces a key. It copies key and data.
func (t *Tree[R]) Set(key, data []byte, ref R) {
	t.root = t.root.ownedBy(t.owner)
	if t.root.set(key, data, ref); t.root.tooLarge() {
		separator, right := t.root.split()
		t.root = newBranch(t.owner, []*node[R]{t.root, right}, []string{separator})
	}
}

// Delete removes a key, if the tree has it.
func (t *Tree[R]) Delete(key []byte) {
	if _, _, found := t.Get(key); !found {
		return
	}
	t.root = t.root.ownedBy(t.owner)
	t.root.delete(key)
	for len(t.root.children) == 1 {
		t.root = t.root.children[0]
	}
}
