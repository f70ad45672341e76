package access

import (
	"bytes"
	"slices"

	"troupe/cmd/troupectl/internal/listing"
)

// Extent says how much of a range is covered. It counts all possible keys, not only those that exist, as the members
// do: they refuse a request for a range unless the user may use All of it.
type Extent string

// A single key is covered by All or None.
const (
	None Extent = "none"
	Part Extent = "part"
	All  Extent = "all"
)

// end returns the lowest key behind the keys, or nil if there is none.
func (k Keys) end() []byte {
	switch string(k.RangeEnd) {
	case "":
		return slices.Concat(k.Key, []byte{0})
	case listing.Unbounded:
		return nil
	}
	return k.RangeEnd
}

// endsAfter reports whether a key lies before the end of the keys.
func (k Keys) endsAfter(key []byte) bool {
	end := k.end()
	return end == nil || bytes.Compare(key, end) < 0
}

// Empty reports whether the range holds no key. Old versions of etcd stored such permissions, also ones that begin
// with the empty key, and they grant nothing.
func (k Keys) Empty() bool { return len(k.Key) == 0 || !k.endsAfter(k.Key) }

// coveredBy returns how much of the keys the ranges cover together.
func (k Keys) coveredBy(ranges []Keys) Extent {
	overlapping := slices.DeleteFunc(slices.Clone(ranges), func(r Keys) bool {
		return r.Empty() || !r.endsAfter(k.Key) || !k.endsAfter(r.Key)
	})
	if len(overlapping) == 0 {
		return None
	}
	slices.SortFunc(overlapping, func(a, b Keys) int { return bytes.Compare(a.Key, b.Key) })
	uncovered := k.Key // the lowest key that no range so far has covered
	for _, r := range overlapping {
		if bytes.Compare(r.Key, uncovered) > 0 {
			break
		}
		if r.endsAfter(uncovered) {
			uncovered = r.end()
		}
		if uncovered == nil || !k.endsAfter(uncovered) {
			return All
		}
	}
	return Part
}
