package keytree

import "sync/atomic"

// Ref is the type of the optional reference that a key has in addition to its data, usually a pointer.
type Ref interface {
	comparable
	// Deleted reports whether Tree.Rank and Tree.Live leave the key out of their counts. The result for a given reference
	// must never change. The tree does not call Deleted on the zero value.
	Deleted() bool
}

// NoRef is the Ref of a tree without references.
type NoRef struct{}

// Deleted implements Ref.
func (NoRef) Deleted() bool { return false }

// countDeleted returns the number of non-zero references whose method Deleted returns true.
func countDeleted[R Ref](refs ...R) (n int) {
	var none R
	for _, ref := range refs {
		if ref != none && ref.Deleted() {
			n++
		}
	}
	return n
}

// Tree maps each key to a few bytes of data and a reference. The zero value of R means that a key has no reference. A
// Tree has no lock. One goroutine may change a tree, while any number of goroutines read copies that were made with
// Copy.
type Tree[R Ref] struct {
	root  *node[R]
	owner uint64
}

// owners issues unique owner numbers. A tree marks the nodes that it shares with no other tree with its number, and may
// change only those nodes in place.
var owners atomic.Uint64

// New returns an empty tree.
func New[R Ref]() *Tree[R] { return &Tree[R]{root: &node[R]{}, owner: owners.Add(1)} }

// Copy returns an independent copy of the tree in constant time. Copy modifies t, so it needs the same exclusive access
// to t as Set does.
func (t *Tree[R]) Copy() *Tree[R] {
	t.owner = owners.Add(2)
	return &Tree[R]{root: t.root, owner: t.owner - 1}
}

// Len returns the number of keys.
func (t *Tree[R]) Len() int { return t.root.keys }

// Live returns the number of keys, not counting those whose reference reports Deleted.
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

// Rank returns the number of keys that are less than key, not counting those whose reference reports Deleted.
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

// Ascend calls f in order for each key that is greater than or equal to from, until f returns false. The key and the
// data are read-only, and are valid only during the call of f. f must not change the tree.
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
