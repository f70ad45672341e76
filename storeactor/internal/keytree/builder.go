package keytree

import (
	"slices"

	"troupe/actors"
)

// Builder builds a tree from keys that are added in ascending order, several times faster than Tree.Set would. It fills
// each node to three quarters, so that the first later insertions do not split the nodes. The zero value is ready to
// use.
type Builder[R Ref] struct {
	// leaves are the finished leaves. separators[i] is the separator between leaves[i] and the next leaf.
	leaves     []*node[R]
	separators []string
	// records, refs and keys are the content of the leaf that is being filled. last is the key that was added last.
	records, last []byte
	refs          []R
	keys          int
}

// Add appends a key, which must be greater than all keys that were added before. It copies key and data.
func (b *Builder[R]) Add(key, data []byte, ref R) {
	var none R
	shared := commonPrefix(b.last, key)
	if b.keys > 0 && string(key[shared:]) <= string(b.last[shared:]) {
		actors.Must(false, "the key %q is added after %q", key, b.last)
	}
	b.last = append(b.last[:shared], key[shared:]...)
	if b.keys == leafKeysMax*3/4 || b.keys > 0 && len(b.records)+len(key)-shared > leafBytesMax*3/4 {
		b.finishLeaf()
		b.separators, shared = append(b.separators, string(key[:shared+1])), 0
	}
	b.records = record{shared, key[shared:], data, ref != none}.appendTo(b.records)
	b.keys++
	if ref != none {
		b.refs = append(b.refs, ref)
	}
}

func (b *Builder[R]) finishLeaf() {
	b.leaves = append(b.leaves, &node[R]{
		keys: b.keys, deleted: countDeleted(b.refs...), records: slices.Clone(b.records), refs: slices.Concat(b.refs),
	})
	b.records, b.refs, b.keys = b.records[:0], b.refs[:0], 0
}

// Tree returns the tree, and leaves the builder empty.
func (b *Builder[R]) Tree() *Tree[R] {
	const children = childrenMax * 3 / 4
	b.finishLeaf()
	level, separators := b.leaves, b.separators
	for *b = (Builder[R]{}); len(level) > 1; {
		var parents []*node[R]
		var between []string
		for from := 0; from < len(level); from += children {
			to := min(from+children, len(level))
			parents = append(parents, newBranch(0, level[from:to], separators[from:to-1]))
			if to < len(level) {
				between = append(between, separators[to-1])
			}
		}
		level, separators = parents, between
	}
	return &Tree[R]{root: level[0], owner: owners.Add(1)}
}
