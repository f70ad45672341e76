package authactor

import "github.com/tidwall/btree"

// nameTable is a sorted map from names to users or roles. It is an interface to save compile time: Go would compile the
// generic B-tree again in every package that can reach the tree's type through a struct field.
type nameTable[V policyUser | policyRole] interface {
	Keys() []string
	Values() []V
	Get(name string) (V, bool)
	Scan(visit func(name string, value V) bool)
	Set(name string, value V) (previous V, replaced bool)
	Delete(name string) (V, bool)
	// clone returns a copy that shares its nodes with this table. Only the copy may be changed afterwards.
	clone() nameTable[V]
}

type btreeTable[V policyUser | policyRole] struct{ *btree.Map[string, V] }

func newNameTable[V policyUser | policyRole]() nameTable[V] {
	return btreeTable[V]{new(btree.Map[string, V])}
}

// Map.Copy writes to its receiver, so that later changes of the receiver leave the shared nodes alone. A table that is
// cloned never changes again, and other goroutines may be cloning it too. So Copy is called on a copy of the Map.
func (t btreeTable[V]) clone() nameTable[V] {
	source := *t.Map
	return btreeTable[V]{source.Copy()}
}
