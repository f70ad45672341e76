package keytree

import "slices"

// The size limits of a node. The first write to a node after Tree.Copy copies the whole node, so larger nodes make
// writes more expensive, but take less memory per key. A node that is below a quarter of its limits after a deletion is
// joined with a neighbour, if the two fit into one node.
const (
	leafKeysMax  = 96
	leafBytesMax = 4096 // a leaf with a single key may be larger
	childrenMax  = 32
)

// node is a leaf or a branch. Only the root may be empty, and an empty root is a leaf.
type node[R Ref] struct {
	// owner identifies the only tree that may change the node in place. If it is 0, no tree may.
	owner uint64
	// keys counts the keys in and below the node. deleted counts how many of those keys have a reference whose method
	// Deleted returns true.
	keys, deleted int

	// children is nil in a leaf. The keys below children[i] are less than separators[i], and the keys below children[i+1]
	// are at least separators[i]. Copies of a node share the slice separators, so it is never changed in place.
	children   []*node[R]
	separators []string

	records []byte
	// refs holds the references of the records that have one, in order.
	refs []R
	// borrowed is true while the slice records is shared with the node from which this node was copied.
	borrowed bool
}

func (n *node[R]) leaf() bool { return n.children == nil }

// ownedBy returns n if the tree with that owner number may change n in place. Otherwise it returns a copy of n that
// this tree may change.
func (n *node[R]) ownedBy(owner uint64) *node[R] {
	if n.owner == owner {
		return n
	}
	return &node[R]{
		owner: owner, keys: n.keys, deleted: n.deleted, children: slices.Clone(n.children), separators: n.separators,
		records: n.records, refs: slices.Clone(n.refs), borrowed: true,
	}
}

// ownChild returns child i, after replacing it by a copy if n's owner may not change it in place. The calling tree must
// already own n.
func (n *node[R]) ownChild(i int) *node[R] {
	if n.children[i].owner != n.owner {
		n.children[i] = n.children[i].ownedBy(n.owner)
	}
	return n.children[i]
}

// childFor returns the index of the child whose range contains the key.
func (n *node[R]) childFor(key []byte) int {
	low, high := 0, len(n.separators)
	for low < high {
		if middle := (low + high) / 2; n.separators[middle] <= string(key) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// set inserts or replaces a key in or below n, and returns by how much n.keys and n.deleted have changed. If n is too
// large afterwards, the caller must split it.
func (n *node[R]) set(key, data []byte, ref R) (keys, deleted int) {
	if n.leaf() {
		replaced, found := n.setInLeaf(key, data, ref)
		deleted = countDeleted(ref) - countDeleted(replaced)
		if !found {
			keys = 1
		}
	} else {
		i := n.childFor(key)
		child := n.ownChild(i)
		keys, deleted = child.set(key, data, ref)
		if child.tooLarge() {
			separator, right := child.split()
			n.children = slices.Insert(n.children, i+1, right)
			n.separators = joinSeparators(n.separators[:i], []string{separator}, n.separators[i:])
		}
	}
	n.keys, n.deleted = n.keys+keys, n.deleted+deleted
	return keys, deleted
}

func (n *node[R]) tooLarge() bool {
	if n.leaf() {
		return n.keys > leafKeysMax || n.keys > 1 && len(n.records) > leafBytesMax
	}
	return len(n.children) > childrenMax
}

// split moves the upper half of n's keys or children to a new node. It returns the separator between the halves, and
// the new node.
func (n *node[R]) split() (separator string, right *node[R]) {
	if n.leaf() {
		return n.splitLeaf()
	}
	half := len(n.children) / 2
	separator, right = n.separators[half-1], newBranch(n.owner, n.children[half:], n.separators[half:])
	*n = *newBranch(n.owner, n.children[:half], n.separators[:half-1])
	return separator, right
}

// newBranch makes a branch from copies of the slices.
func newBranch[R Ref](owner uint64, children []*node[R], separators []string) *node[R] {
	n := &node[R]{owner: owner, children: slices.Clone(children), separators: joinSeparators(separators)}
	for _, child := range children {
		n.keys, n.deleted = n.keys+child.keys, n.deleted+child.deleted
	}
	return n
}

// delete removes a key, which must be in or below n. The argument deleted is 1 if the key's reference counts as
// deleted, and 0 otherwise. If n is empty afterwards, the caller must drop it.
func (n *node[R]) delete(key []byte, deleted int) {
	n.keys, n.deleted = n.keys-1, n.deleted-deleted
	if n.leaf() {
		n.deleteInLeaf(key)
		return
	}
	i := n.childFor(key)
	child := n.ownChild(i)
	child.delete(key, deleted)
	switch {
	case child.keys == 0:
		n.dropChild(i)
	case !child.small():
	case i > 0 && child.fitsWith(n.children[i-1]):
		n.joinChildren(i - 1)
	case i+1 < len(n.children) && child.fitsWith(n.children[i+1]):
		n.joinChildren(i)
	}
}

func (n *node[R]) small() bool {
	if n.leaf() {
		return n.keys < leafKeysMax/4 && len(n.records) < leafBytesMax/4
	}
	return len(n.children) < childrenMax/4
}

func (n *node[R]) fitsWith(other *node[R]) bool {
	if n.leaf() {
		return n.keys+other.keys <= leafKeysMax && len(n.records)+len(other.records) <= leafBytesMax
	}
	return len(n.children)+len(other.children) <= childrenMax
}

// joinChildren moves everything from child i+1 into child i.
func (n *node[R]) joinChildren(i int) {
	left, right := n.ownChild(i), n.children[i+1]
	if left.leaf() {
		left.joinLeaf(right)
	} else {
		left.children = slices.Concat(left.children, right.children)
		left.separators = joinSeparators(left.separators, n.separators[i:i+1], right.separators)
	}
	left.keys, left.deleted = left.keys+right.keys, left.deleted+right.deleted
	n.dropChild(i + 1)
}

func (n *node[R]) dropChild(i int) {
	n.children = slices.Delete(n.children, i, i+1)
	if len(n.separators) > 0 {
		i = max(i-1, 0)
		n.separators = joinSeparators(n.separators[:i], n.separators[i+1:])
	}
}

// ascend calls f in order for the keys that are greater than or equal to from, until f returns false. It reconstructs
// the keys in buffer, and returns that buffer for reuse.
func (n *node[R]) ascend(from, buffer []byte, f func(key, data []byte, ref R) bool) (_ []byte, more bool) {
	if n.leaf() {
		return n.ascendLeaf(n.seek(from).offset, buffer, f)
	}
	for _, child := range n.children[n.childFor(from):] {
		buffer, more = child.ascend(from, buffer, f)
		if !more {
			return buffer, false
		}
		from = nil
	}
	return buffer, true
}
