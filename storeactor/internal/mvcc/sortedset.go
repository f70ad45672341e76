package mvcc

import (
	"github.com/tidwall/btree"

	"troupe/proto"
)

type setItem interface {
	proto.Lease
}

// sortedSet is a B-tree without locks. It is an interface instead of a concrete type, because Go would otherwise
// compile the generic tree again in every package that can reach the tree through a field.
type sortedSet[T setItem] interface {
	Len() int
	Get(key T) (T, bool)
	Scan(visit func(T) bool)
	Set(item T) (previous T, replaced bool)
	Delete(key T) (T, bool)
	// clone returns a copy of the set. The two sets share each node until one of them changes that node.
	clone() sortedSet[T]
}

type btreeSet[T setItem] struct{ *btree.BTreeG[T] }

func newSortedSet[T setItem](less func(a, b T) bool) sortedSet[T] {
	return btreeSet[T]{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

func (s btreeSet[T]) clone() sortedSet[T] { return btreeSet[T]{s.Copy()} }
