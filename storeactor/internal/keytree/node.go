package keytree

import "slices"

// The first write to a node after a Copy copies the node, so these limits trade the cost of a write against the memory
// per key. A node is joined with a neighbour when it is below a quarter of its limits and both fit into one.
const (
	leafKeysMax  = 96
	leafBytesMax = 4096 // a single key may exceed it
	childrenMax  = 32
)

// node is a leaf or a branch. Only the root may be empty, and then it is a leaf.
type node[R Ref] struct {
	// owner identifies the one tree that may change the node in place; 0 is none.
	owner uint64
	// keys counts the keys in and below the node, and deleted those of them whose reference says so.
	keys, deleted int

	// children is nil in a leaf. The keys below children[i+1] are at least separators[i], and those below children[i]
	// are less. Copies of a node share separators, which is therefore never changed in place.
	children   []*node[R]
	separators []string

	records []byte
	// refs holds the references of the records that have one, in order.
	refs []R
	// borrowed is true while records belongs to the node that this one is a copy of.
	borrowed bool
}

func (n *node[R]) leaf() bool { return n.children == nil }

// ownedBy returns the node if the owner may change it, or else a copy.
func (n *node[R]) ownedBy(owner uint64) *node[R] {
	if n.owner == owner {
		return n
	}
	return &node[R]{
		owner: owner, keys: n.keys, deleted: n.deleted, children: slices.Clone(n.children), separators: n.separators,
		records: n.records, refs: slices.Clone(n.refs), borrowed: true,
	}
}

// ownChild makes a child changeable. The node itself must be.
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

// set inserts or replaces a key, and returns the changes of the counts. The caller splits a node that is too large.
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

// split moves the upper half to a new node.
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

// delete removes a key that is in or below the node; deleted is 1 if it counts as deleted. The caller drops the node
// if it is then empty.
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

// ascend calls f for the keys that are at least from. It builds them in the buffer, which it returns.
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
