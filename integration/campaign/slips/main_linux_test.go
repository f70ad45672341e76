//go:build long

package slips

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/integration/internal/excuse"
)

var (
	firstSeed = flag.Uint64("slips.seed", 1, "seed of the first round; the others count up from it")
	rounds    = flag.Uint64("slips.rounds", 9, "number of rounds")
	minutes   = flag.Float64("slips.minutes", 0, "begin rounds for so long, instead of counting them")
	server    = flag.String("slips.server", "troupe", "the programs to test: troupe or last-release")
)

// batch is how many rounds a run by time prepares at once.
const batch = 30

// programs are the daemon and the tool under test.
type programs struct {
	kind harness.Kind
	ctl  string
}

func TestMain(m *testing.M) { harness.Main(m) }

func TestSlips(t *testing.T) {
	harness.TroupeOnly(t, "etcd's members do not compare their data")
	requireNamespaces(t)
	tested := choosePrograms(t)
	excused := new(excuse.Tally)
	t.Cleanup(func() { t.Log("\n", excused) })
	if *minutes == 0 {
		playRounds(t, tested, excused, *firstSeed, *rounds, time.Time{})
		return
	}
	deadline := time.Now().Add(time.Duration(*minutes * float64(time.Minute)))
	for seed := *firstSeed; time.Now().Before(deadline); seed += batch {
		t.Run(fmt.Sprint("from=", seed), func(t *testing.T) { playRounds(t, tested, excused, seed, batch, deadline) })
	}
}

// playRounds runs parallel subtests. Those whose turn comes after the deadline skip, unless that is zero.
func playRounds(t *testing.T, tested programs, excused *excuse.Tally, first, count uint64, deadline time.Time) {
	for seed := first; seed < first+count; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			if !deadline.IsZero() && time.Now().After(deadline) {
				t.Skip("the time is up")
			}
			printReplay(t, fmt.Sprintf("slips seed=%d rounds=1", seed))
			newRound(t, newPlan(seed), tested, excused).play()
		})
	}
}

func printReplay(t *testing.T, arguments string) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("replay: go run ./integration/campaign %s server=%s", arguments, *server)
		}
	})
}

func chooseKind(t *testing.T) harness.Kind {
	if *server == harness.LastRelease.String() {
		harness.RequireLastRelease(t)
		return harness.LastRelease
	}
	if *server != harness.Troupe.String() {
		t.Fatalf("-slips.server is %q, and must be troupe or last-release", *server)
	}
	return harness.Troupe
}

func choosePrograms(t *testing.T) programs {
	if chooseKind(t) == harness.LastRelease {
		return programs{harness.LastRelease, harness.LastReleaseCtlPath(t)}
	}
	return programs{harness.Troupe, harness.TroupeCtlPath(t)}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
