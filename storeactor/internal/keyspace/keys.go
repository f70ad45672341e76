package keyspace

import (
	"bytes"
	"cmp"
	"slices"
)

// keyRanking finds the keys that take the most bytes and the keys that have the most revisions, among keys that it is
// given in order. To bound its memory, it keeps only the current key in full. Each of its two lists has at most top
// keys, which are truncated to PrefixBytesMax.
type keyRanking struct {
	top                int
	current            PrefixUse
	largest, rewritten []PrefixUse // each list begins with its highest-ranking key
}

// begin makes key the current key, whose use is being added up. If the current key was another, begin first ranks that
// key.
func (r *keyRanking) begin(key []byte) {
	if !bytes.Equal(key, r.current.Prefix) {
		r.rankCurrent()
		r.current.Prefix = append(r.current.Prefix, key...)
	}
}

// rankCurrent inserts the current key into the lists in which it ranks high enough, and resets r.current.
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
