package authactor

import "github.com/tidwall/btree"

// nameTable maps names, in order, to users or roles. It is an interface because Go would compile the generic tree again
// in every package that can reach it through a field.
type nameTable[V policyUser | policyRole] interface {
	Keys() []string
	Values() []V
	Get(name string) (V, bool)
	Scan(visit func(name string, value V) bool)
	Set(name string, value V) (previous V, replaced bool)
	Delete(name string) (V, bool)
	// clone returns a copy that shares its nodes until either table changes them.
	clone() nameTable[V]
}

type btreeTable[V policyUser | policyRole] struct{ *btree.Map[string, V] }

func newNameTable[V policyUser | policyRole]() nameTable[V] {
	return btreeTable[V]{new(btree.Map[string, V])}
}

func (t btreeTable[V]) clone() nameTable[V] { return btreeTable[V]{t.Copy()} }
