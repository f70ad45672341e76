//go:build long

package operatorerrors

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/integration/internal/exception"
)

var (
	firstSeed = flag.Uint64("slips.seed", 1, "seed of the first round; the others count up from it")
	rounds    = flag.Int("slips.rounds", 9, "number of rounds")
	minutes   = flag.Float64("slips.minutes", 0, "begin rounds for so long, instead of counting them")
	server    = flag.String("slips.server", "troupe", "the programs to test: troupe or last-release")
	only      = flag.String("slips.only", "", "play only plans whose text matches this regular expression")
)

const (
	// batch is how many rounds a run by time prepares at once.
	batch = 100
	// plansPerMatch bounds the search for the plans of -slips.only.
	plansPerMatch = 10000
)

// programs are the daemon and the tool under test.
type programs struct {
	kind harness.Kind
	ctl  string
}

func TestMain(m *testing.M) { harness.Main(m) }

func TestOperatorErrors(t *testing.T) {
	harness.TroupeOnly(t, "etcd's members do not compare their data")
	requireNamespaces(t)
	tested := choosePrograms(t)
	allowed := new(exception.Tally)
	t.Cleanup(func() { t.Log("\n", allowed) })
	if *minutes == 0 {
		playRounds(t, tested, allowed, chooseSeeds(t, *firstSeed, *rounds), time.Time{})
		return
	}
	deadline := time.Now().Add(time.Duration(*minutes * float64(time.Minute)))
	for first := *firstSeed; time.Now().Before(deadline); {
		seeds := chooseSeeds(t, first, batch)
		t.Run(fmt.Sprint("from=", first), func(t *testing.T) { playRounds(t, tested, allowed, seeds, deadline) })
		first = slices.Max(seeds) + 1
	}
}

// chooseSeeds returns the next seeds whose plans match -slips.only.
func chooseSeeds(t *testing.T, first uint64, count int) (seeds []uint64) {
	wanted, err := regexp.Compile(*only)
	must(t, err)
	for seed := first; len(seeds) < count; seed++ {
		if seed-first > uint64(count)*plansPerMatch {
			t.Fatalf("-slips.only matches fewer than one plan in %d", plansPerMatch)
		}
		if wanted.MatchString(newPlan(seed).String()) {
			seeds = append(seeds, seed)
		}
	}
	return seeds
}

// playRounds runs parallel subtests. Those whose turn comes after the deadline skip, unless that is zero.
func playRounds(t *testing.T, tested programs, allowed *exception.Tally, seeds []uint64, deadline time.Time) {
	for _, seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			if !deadline.IsZero() && time.Now().After(deadline) {
				t.Skip("the time is up")
			}
			printReplay(t, fmt.Sprintf("slips seed=%d rounds=1", seed))
			newRound(t, newPlan(seed), tested, allowed).play()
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
