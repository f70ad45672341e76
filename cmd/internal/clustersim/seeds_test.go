package clustersim

import (
	"cmp"
	"flag"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"

	"troupe/actors"
	"troupe/actors/actorstest"
)

const (
	// searchMax bounds the seeds that are tried for a mutation, or added for an event of coverage.
	searchMax = 200
	// The default tier runs one in sampleShare of a suite's seeds.
	sampleShare = 9
)

var (
	firstSeed = flag.Uint64("sim.seed", 1, "the first seed")
	runs      = flag.Uint64("sim.runs", 0, "the number of seeds; 0: a few, or with the tag slow enough for every event")
	stride    = flag.Uint64("sim.stride", 1, "the distance between seeds; from -sim.seed=4, 4 gives the disk runs only")
	general   = flag.Bool("sim.general", false, "make every seed of TestSeeds a general run")
	verbose   = flag.Bool("sim.log", false, "print faults, messages, entries and the members' logs")
	// slowTier is set by the build tag slow.
	slowTier bool
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the live heap is a few megabytes
	// The first actor system draws an ID from crypto/rand, which must not shift the first seed's election timeouts.
	actors.NewSystem(actors.Config{Dispatcher: actorstest.NewStepper(0)})
	m.Run()
}

// suite is one kind of run.
type suite struct {
	// simulate runs one seed. Raft's election timeouts come from crypto/rand, so runs cannot be parallel.
	simulate func(t *testing.T, seed uint64, bug mutation) *world
	// A run of at least so many seeds must exercise every event of coverage.
	seeds    uint64
	coverage []string
	// rare has seeds with events that few seeds have. A change to the product may outdate them, which costs only time.
	rare []uint64
}

func (s suite) seedsToRun() uint64 {
	if slowTier {
		return cmp.Or(*runs, s.seeds)
	}
	return cmp.Or(*runs, s.seeds/sampleShare)
}

// mustCover is true only for the fixed seeds. Others may lack a rare event by chance.
func (s suite) mustCover() bool {
	return *firstSeed == 1 && s.seedsToRun() >= s.seeds && *stride == 1 && !*general
}

// run requires that every seed passes, and returns how often each event occurred. It adds seeds if a rare event is
// missing, because any change to the product reshuffles what each seed does.
func (s suite) run(t *testing.T) map[string]int {
	total, count := map[string]int{}, s.seedsToRun()
	missing := func() []string {
		return slices.DeleteFunc(slices.Clone(s.coverage), func(event string) bool { return total[event] > 0 })
	}
	runSeed := func(seed uint64) {
		w := s.simulate(t, seed, none)
		if w.failure != nil {
			t.Errorf("seed %d: %v\nreplay: go test ./cmd/internal/clustersim -run %s$ -sim.seed=%d -sim.runs=1 -sim.log%s",
				seed, w.failure, t.Name(), seed, map[bool]string{true: " -sim.general"}[*general])
		}
		total["seeds"]++
		for event, n := range w.count {
			total[event] += n
		}
	}
	for i := range count {
		runSeed(*firstSeed + i**stride)
	}
	further := slices.Clone(s.rare)
	for i := range uint64(searchMax) {
		further = append(further, *firstSeed+count+i)
	}
	for _, seed := range further {
		before := missing()
		if !s.mustCover() || len(before) == 0 {
			break
		}
		runSeed(seed)
		if len(missing()) < len(before) {
			t.Logf("seed %d has some of the rare events %q", seed, before)
		}
	}
	if !t.Failed() { // they would bury the seeds that failed
		for _, event := range slices.Sorted(maps.Keys(total)) {
			t.Logf("%8d %s", total[event], event)
		}
	}
	logExceptions(t, total)
	if s.mustCover() && len(missing()) > 0 {
		t.Errorf("no seed exercised %q", missing())
	}
	return total
}

func TestReplayDoesNotDependOnProcessors(t *testing.T) {
	for _, s := range []suite{clusterSuite, crashSuite} {
		for i := range max(1, s.seedsToRun()/12) {
			s.requireSameRun(t, *firstSeed+i)
		}
	}
	clusterSuite.requireSameRun(t, 52) // a follower falls behind on a full disk
}

func (s suite) requireSameRun(t *testing.T, seed uint64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	a := s.simulate(t, seed, none)
	runtime.GOMAXPROCS(8)
	b := s.simulate(t, seed, none)
	if a.trace.Sum64() != b.trace.Sum64() || a.steps != b.steps || !maps.Equal(a.count, b.count) {
		t.Errorf("seed %d: trace %x in %d steps, then %x in %d", seed, a.trace.Sum64(), a.steps, b.trace.Sum64(), b.steps)
	}
}
