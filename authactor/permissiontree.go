package authactor

import "cmp"

// intervalNode is a node of a red-black interval tree of a user's permissions. The tree is used only to check a
// requested range that is empty or inverted, which means that it ends at or before its start key.
//
// For such a range, etcd's search skips subtrees that contain matches, so its result depends on the shape of its tree.
// The range may be part of a transaction that writes, and all members, including etcd members, must agree on whether
// that transaction is allowed. So this tree has the same shape as the tree of etcd 3.7: permissions are inserted
// bottom-up in stored order, sorted by begin and then by end, and equal intervals go to the right.
type intervalNode struct {
	keyInterval
	children [2]*intervalNode
	red      bool
	maxEnd   keyBound // the greatest end in this node's subtree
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

// insert adds i to the subtree of n, and returns the subtree's new root. If the insertion leaves a red node with a red
// child, the call for the red node's parent repairs that.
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

// rotate makes n.children[side] the parent of n, and returns that new parent.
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

// extend takes reach, the first key that is not yet known to be permitted, and returns it advanced past the subtree's
// intervals that continue from there.
func (n *intervalNode) extend(wanted keyInterval, reach keyBound) keyBound {
	if n == nil || !reach.below(n.maxEnd) {
		return reach
	}
	if !n.begin.below(wanted.end) {
		if wanted.begin.below(n.begin) {
			return n.children[0].extend(wanted, reach)
		}
		if !wanted.begin.below(n.end) {
			// The node begins at or after wanted.end, and ends at or before wanted.begin. etcd's search skips the whole
			// subtree of such a node.
			return reach
		}
	}
	reach = n.children[0].extend(wanted, reach)
	if !reach.below(n.begin) && reach.below(n.end) {
		reach = n.end
	}
	return n.children[1].extend(wanted, reach)
}
