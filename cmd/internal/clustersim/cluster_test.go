package clustersim

import (
	"flag"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"testing/cryptotest"

	"troupe/actors"
	"troupe/actors/actorstest"
)

const (
	// runsDefault is one round of diskPlans, networkPlans and backupPlans.
	runsDefault = 72
	// runsExtraMax bounds the seeds that are added while some event of coverage has not occurred.
	runsExtraMax = 200
)

var (
	firstSeed = flag.Uint64("sim.seed", 1, "the first seed")
	runs      = flag.Uint64("sim.runs", runsDefault, "the number of seeds")
	stride    = flag.Uint64("sim.stride", 1, "the distance between seeds; from -sim.seed=4, 4 gives the disk runs only")
	verbose   = flag.Bool("sim.log", false, "print faults, messages, entries and the members' logs")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the live heap is a few megabytes
	// The first actor system draws an ID from crypto/rand, which must not shift the first seed's election timeouts.
	actors.NewSystem(actors.Config{Dispatcher: actorstest.NewStepper(0)})
	m.Run()
}

// simulate runs one seed. Raft's election timeouts come from crypto/rand, so runs cannot be parallel.
func simulate(t *testing.T, seed uint64, bug mutation) *world {
	cryptotest.SetGlobalRandom(t, seed)
	w := newWorld(seed, bug)
	w.run(t.TempDir())
	return w
}

// passed has the seeds that have passed without a mutation.
var passed = map[uint64]bool{}

func mustPass(t *testing.T, seed uint64) *world {
	t.Helper()
	w := simulate(t, seed, none)
	if passed[seed] = w.failure == nil; w.failure != nil {
		t.Errorf("seed %d: %v\nreplay: go test ./cmd/internal/clustersim -run Seeds -sim.seed=%d -sim.runs=1 -sim.log",
			seed, w.failure, seed)
	}
	return w
}

// coverage lists what the seeds together must have exercised.
var coverage = []string{
	"3 members", "5 members", "message lost", "message duplicated", "message overtaken", "proposal returned",
	"partition", "one-way partition", "pause", "disk stall", "process exit", "power loss", "power loss everywhere",
	"crash between disk operations", "clean stop", "leadership transfer", "true report", "false report to all",
	"false report to some", "living leader replaced", "member added", "member removed",
	"manual learner promoted", "auto learner promoted", "standby learner promoted",
	"snapshot installed", "snapshot cut short", "exit during an install", "install finished by a start",
	"catch-up from the WAL", "snapshot in place of the WAL",
	"write acknowledged", "write refused", "write denied", "write with unknown outcome", "read", "auth change",
	"lease renewed", "lease expired", "lock acquired", "watch event", "watch progress", "watch compacted",
	"lease holder stranded", "hash compared", "history linearized by search",
	"slow disk among other faults", "all disks slow among other faults", "full disk among other faults",
	"no space for a file", "no space for a commit", "write refused for space", "request outlasted two election timeouts",
	"hand-over from a slow disk", "hand-over from a hung disk", "hand-over from a full disk",
	"restore of 1 into 3 members", "restore of 3 into 5 members", "restore of 5 into 3 members",
	"snapshot after a restore", "power loss before a term was synced",
	"member degraded", "member recovered", "member handing-over", "member draining",
	"slow network among other faults", "round trips above 300 ms", "transfer for reach", "transfer for priority",
	"late job of backend", "late job of archive", "late job of member", "defragmentation", "object store away",
	"object store refuses", "object store loses its answer", "object store stalls", "object arrives late",
	"archive taken over", "archive name taken", "archive final segment", "archive gap", "archive pruned",
	"archive restored", "archive base compared", "archive of an earlier cluster restored",
	"store vanishes", "store returns", "store mounted late", "store changes under a member", errStoreFull.Error(),
	errStoreReadOnly.Error(), "start with a wrong clock", "clock steps", "all keys change", "one member drops its keys",
	"one member's intervals change", "chain encrypted", "report restored", "report of nothing restorable",
	"deletion checked", "calm time restored exactly", timeExact + wrongClocks, timeUnsure + wrongClocks,
}

// uncovered returns the events of coverage and the plans that have not occurred.
func uncovered(total map[string]int) []string {
	required := slices.Clone(coverage)
	for _, plan := range diskPlans {
		required = append(required, plan.name)
	}
	for _, plan := range networkPlans {
		required = append(required, plan.name)
	}
	for _, plan := range backupPlans {
		required = append(required, plan.name)
	}
	return slices.DeleteFunc(required, func(event string) bool { return total[event] > 0 })
}

// TestSeeds adds seeds if a rare event is missing, because any change to the product reshuffles what each seed does.
func TestSeeds(t *testing.T) {
	total, mustCover := map[string]int{}, *runs >= runsDefault && *stride == 1
	for i := uint64(0); i < *runs || mustCover && i < *runs+runsExtraMax && len(uncovered(total)) > 0; i++ {
		total["seeds"]++
		for event, n := range mustPass(t, *firstSeed+i**stride).count {
			total[event] += n
		}
	}
	for _, event := range slices.Sorted(maps.Keys(total)) {
		t.Logf("%8d %s", total[event], event)
	}
	if missing := uncovered(total); mustCover && len(missing) > 0 {
		t.Errorf("no seed exercised %q", missing)
	}
	if exact, unsure := total[timeExact+rightClocks], total[timeUnsure+rightClocks]; mustCover && exact <= 4*unsure {
		t.Errorf("with right clocks, %d times were restored exactly, and %d were unsure", exact, unsure)
	}
}

func TestReplayDoesNotDependOnProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for i := range max(1, *runs/12) {
		seed := *firstSeed + i
		runtime.GOMAXPROCS(1)
		a := simulate(t, seed, none)
		runtime.GOMAXPROCS(8)
		b := simulate(t, seed, none)
		if a.trace.Sum64() != b.trace.Sum64() || a.steps != b.steps || !maps.Equal(a.count, b.count) {
			t.Errorf("seed %d: trace %x in %d steps, then %x in %d", seed, a.trace.Sum64(), a.steps, b.trace.Sum64(), b.steps)
		}
	}
}
