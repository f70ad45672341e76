package keytree

import "sync/atomic"

// Ref is the reference of a key.
type Ref interface {
	comparable
	// Deleted reports whether Rank and Live leave the key out. The result must never change. It is not called on the zero
	// value.
	Deleted() bool
}

// NoRef is the Ref of a tree without references.
type NoRef struct{}

// Deleted implements Ref.
func (NoRef) Deleted() bool { return false }

// countDeleted returns how many of the references are deleted.
func countDeleted[R Ref](refs ...R) (n int) {
	var none R
	for _, ref := range refs {
		if ref != none && ref.Deleted() {
			n++
		}
	}
	return n
}

// Tree maps each key to a few bytes of data and a reference; the zero R means no reference. It has no lock: one
// goroutine changes a tree, while any number may read the copies that it has made.
type Tree[R Ref] struct {
	root  *node[R]
	owner uint64
}

// owners issues the numbers by which a tree knows the nodes that it does not share.
var owners atomic.Uint64

// New returns an empty tree.
func New[R Ref]() *Tree[R] { return &Tree[R]{root: &node[R]{}, owner: owners.Add(1)} }

// Copy returns an independent tree in constant time. It counts as a change of t.
func (t *Tree[R]) Copy() *Tree[R] {
	t.owner = owners.Add(2)
	return &Tree[R]{root: t.root, owner: t.owner - 1}
}

// Len returns the number of keys.
func (t *Tree[R]) Len() int { return t.root.keys }

// Live returns the number of keys that are not deleted.
func (t *Tree[R]) Live() int { return t.root.keys - t.root.deleted }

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

// Rank returns the number of keys that are less than key and not deleted.
func (t *Tree[R]) Rank(key []byte) int {
	n, rank := t.root, 0
	for !n.leaf() {
		i := n.childFor(key)
		for _, child := range n.children[:i] {
			rank += child.keys - child.deleted
		}
		n = n.children[i]
	}
	p := n.seek(key)
	return rank + p.keys - countDeleted(n.refs[:p.refs]...)
}

// Ascend calls f for each key that is at least from, in order, until f returns false. Key and data are read-only, and
// valid during the call. f must not change the tree.
func (t *Tree[R]) Ascend(from []byte, f func(key, data []byte, ref R) bool) {
	t.root.ascend(from, make([]byte, 0, editBytes/2), f)
}

// Set inserts or replaces a key. It copies key and data.
func (t *Tree[R]) Set(key, data []byte, ref R) {
	t.root = t.root.ownedBy(t.owner)
	t.root.set(key, data, ref)
	if t.root.tooLarge() {
		separator, right := t.root.split()
		t.root = newBranch(t.owner, []*node[R]{t.root, right}, []string{separator})
	}
}

// Delete removes a key, if the tree has it.
func (t *Tree[R]) Delete(key []byte) {
	_, ref, found := t.Get(key)
	if !found {
		return
	}
	t.root = t.root.ownedBy(t.owner)
	t.root.delete(key, countDeleted(ref))
	for len(t.root.children) == 1 {
		t.root = t.root.children[0]
	}
}
