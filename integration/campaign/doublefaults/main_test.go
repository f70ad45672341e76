//go:build long

package doublefaults

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"troupe/integration/harness"
)

var (
	firstSeed = flag.Uint64("doublefaults.seed", 1, "seed of the first round; the others count up from it")
	rounds    = flag.Uint64("doublefaults.rounds", 12, "number of rounds")
)

func TestMain(m *testing.M) { harness.Main(m) }

func TestDoubleFaults(t *testing.T) {
	harness.TroupeOnly(t, "etcd does not find the damage")
	harness.TroupeCtlPath(t) // builds it before any member runs
	var mu sync.Mutex
	tally := map[outcome]int{}
	t.Cleanup(func() {
		for _, o := range slices.Sorted(maps.Keys(tally)) {
			t.Logf("%4d %s", tally[o], o)
		}
	})
	for seed := *firstSeed; seed < *firstSeed+*rounds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			p := newPlan(seed)
			t.Log(p)
			result := newRound(t, p).play()
			t.Log(result)
			mu.Lock()
			defer mu.Unlock()
			tally[result]++
		})
	}
}

// outcome is how a round has ended.
type outcome string

const (
	servedWithIt    outcome = "served, and still needs the damaged member"
	servedWithoutIt outcome = "served, and the damaged member has left"
	recoveredAll    outcome = "followed the advice, which promised to lose nothing"
	recoveredLess   outcome = "followed the advice, which announced its loss"
	recoveredUnsure outcome = "followed the advice, which said that the loss cannot be known"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
