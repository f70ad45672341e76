//go:build slow

package planner

import (
	"math/bits"
	"testing"
)

// A guard without which all cases pass is needless, or the cases are too tame.
func TestPlanner_NeedsEachGuard(t *testing.T) {
	for g := guard(1); g < guardsEnd; g <<= 1 {
		var broken violation
		seed := uint64(1)
		try := try
		if g >= guardMoveQuorum {
			try = tryMove
		}
		for broken == "" && seed < 20000 {
			seed += 2
			broken, _ = try(seed, g)
		}
		if t.Logf("guard %d, seed %d: %s", bits.TrailingZeros32(uint32(g)), seed, broken); broken == "" {
			t.Errorf("no case fails without guard %d", bits.TrailingZeros32(uint32(g)))
		}
	}
}
