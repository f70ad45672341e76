package keyspace

import (
	"bytes"
	"cmp"
	"slices"
)

// keyRanking keeps the largest and the most rewritten of keys that come in order. It holds one whole key, and two lists
// of at most top keys that are cut.
type keyRanking struct {
	top                int
	current            PrefixUse
	largest, rewritten []PrefixUse // the highest first
}

// begin makes a key the current one.
func (r *keyRanking) begin(key []byte) {
	if !bytes.Equal(key, r.current.Prefix) {
		r.rankCurrent()
		r.current.Prefix = append(r.current.Prefix, key...)
	}
}

// rankCurrent enters the key that was summed up last.
func (r *keyRanking) rankCurrent() {
	if r.current.Revisions > 0 {
		r.largest = r.insert(r.largest, compareUse)
	}
	if r.current.Revisions > 1 {
		r.rewritten = r.insert(r.rewritten, compareRevisions)
	}
	r.current = PrefixUse{Prefix: r.current.Prefix[:0]}
}

func (r *keyRanking) insert(list []PrefixUse, compare func(a, b *PrefixUse) int) []PrefixUse {
	at := rankOf(&r.current, list, compare)
	if at == r.top {
		return list
	}
	return slices.Insert(list[:min(len(list), r.top-1)], at, r.current.detached())
}

func compareRevisions(a, b *PrefixUse) int {
	return cmp.Or(cmp.Compare(a.Revisions, b.Revisions), compareUse(a, b))
}
