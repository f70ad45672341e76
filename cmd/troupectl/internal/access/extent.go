package access

import (
	"bytes"
	"slices"

	"troupe/cmd/troupectl/internal/listing"
)

// Extent is how much of a key range some permissions cover. Like the members, it counts all possible keys, not only
// those that exist. A member rejects a request for a range unless the user's permissions cover All of the range.
type Extent string

// The extents. For a single key, the extent is always None or All.
const (
	None Extent = "none"
	Part Extent = "part"
	All  Extent = "all"
)

// end returns the exclusive end of k, which is the lowest key above k. It returns nil if k has no upper bound.
func (k Keys) end() []byte {
	switch string(k.RangeEnd) {
	case "":
		return slices.Concat(k.Key, []byte{0})
	case listing.Unbounded:
		return nil
	}
	return k.RangeEnd
}

// endsAfter reports whether key is below the end of k.
func (k Keys) endsAfter(key []byte) bool {
	end := k.end()
	return end == nil || bytes.Compare(key, end) < 0
}

// Empty reports whether the range contains no key, or begins with the empty key. Old versions of etcd stored
// permissions with such ranges, and they grant nothing.
func (k Keys) Empty() bool { return len(k.Key) == 0 || !k.endsAfter(k.Key) }

// coveredBy returns how much of k the given ranges cover together.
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
