package keytree

import (
	"slices"
	"strings"
)

// sharedSeparatorBytesMax is the length up to which a separator is copied whenever its branch gains or loses a child.
const sharedSeparatorBytesMax = 256

// joinSeparators concatenates lists of separators, and copies the short ones into one allocation. Otherwise they would
// be a third of the objects that each garbage collection marks.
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
