package keytree

import (
	"slices"
	"strings"
)

// sharedSeparatorBytesMax is the greatest length of a separator that joinSeparators copies into a shared allocation.
// That copy is made again whenever a branch gains or loses a child.
const sharedSeparatorBytesMax = 256

// joinSeparators concatenates lists of separators, the keys that divide the children of a branch node. It copies all
// short separators into one allocation. With one allocation each, separators would be a third of the objects that each
// garbage collection has to mark.
func joinSeparators(lists ...[]string) []string {
	joined := slices.Concat(lists...)
	size := 0
	for _, s := range joined {
		if len(s) <= sharedSeparatorBytesMax {
			size += len(s)
		}
	}
	var shared strings.Builder
	shared.Grow(size)
	for i, s := range joined {
		if len(s) <= sharedSeparatorBytesMax {
			shared.WriteString(s)
			joined[i] = shared.String()[shared.Len()-len(s):]
		}
	}
	return joined
}
