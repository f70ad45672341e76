package authactor

import "cmp"

// intervalNode is a node of a red-black interval tree, used only when a requested range ends at or before its key.
// etcd's search then skips subtrees that hold matches, so its verdict depends on the shape of its tree. Such a range
// may be part of a transaction that writes, and all members must agree on whether that is allowed. This tree has the
// same shape as etcd 3.7's: bottom-up insertion in stored order, sorted by begin and then end, ties to the right.
type intervalNode struct {
	keyInterval
	children [2]*intervalNode
	red      bool
	maxEnd   keyBound // of the subtree
}

func newIntervalTree(list []keyInterval) *intervalNode {
	var root *intervalNode
	for _, i := range list {
		root = root.insert(i)
		root.red = false
	}
	if root != nil {
		root.setMaxEnd()
	}
	return root
}

func (n *intervalNode) isRed() bool { return n != nil && n.red }

// insert returns the new root of the subtree. Two red nodes in a row are repaired by the node above them.
func (n *intervalNode) insert(i keyInterval) *intervalNode {
	if n == nil {
		return &intervalNode{keyInterval: i, red: true}
	}
	side := 1
	if cmp.Or(i.begin.compare(n.begin), i.end.compare(n.end)) < 0 {
		side = 0
	}
	child, sibling := n.children[side].insert(i), n.children[1-side]
	n.children[side] = child
	switch {
	case !child.red || !child.children[0].isRed() && !child.children[1].isRed():
		return n
	case sibling.isRed():
		n.red, child.red, sibling.red = true, false, false
		return n
	case child.children[1-side].isRed():
		n.children[side] = child.rotate(1 - side)
	}
	top := n.rotate(side)
	top.red, n.red = false, true
	return top
}

// rotate lifts the child on that side above n and returns it.
func (n *intervalNode) rotate(side int) *intervalNode {
	top := n.children[side]
	n.children[side], top.children[1-side] = top.children[1-side], n
	return top
}

func (n *intervalNode) setMaxEnd() keyBound {
	n.maxEnd = n.end
	for _, child := range n.children {
		if child != nil && n.maxEnd.below(child.setMaxEnd()) {
			n.maxEnd = child.maxEnd
		}
	}
	return n.maxEnd
}

// covers reports whether the intervals that the search finds include wanted.begin and leave no gap before wanted.end.
func (n *intervalNode) covers(wanted keyInterval) bool {
	reach := n.extend(wanted, wanted.begin)
	return wanted.begin.below(reach) && !reach.below(wanted.end)
}

// extend advances reach, the first key not yet covered, over the intervals of the subtree.
func (n *intervalNode) extend(wanted keyInterval, reach keyBound) keyBound {
	if n == nil || !reach.below(n.maxEnd) {
		return reach
	}
	if !n.begin.below(wanted.end) {
		if wanted.begin.below(n.begin) {
			return n.children[0].extend(wanted, reach)
		}
		if !wanted.begin.below(n.end) {
			return reach // the node is both after and before the range, which hides its subtree from etcd
		}
	}
	reach = n.children[0].extend(wanted, reach)
	if !reach.below(n.begin) && reach.below(n.end) {
		reach = n.end
	}
	return n.children[1].extend(wanted, reach)
}
