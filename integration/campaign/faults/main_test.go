//go:build long

package faults

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"troupe/integration/harness"
)

// shortRun is enough faults to have each of the table.
const shortRun = 90

var (
	count       = flag.Int("faults.count", shortRun, "the least number of faults")
	seed        = flag.Uint64("faults.seed", 1, "the first seed that the run may choose")
	replay      = flag.Uint64("faults.replay", 0, "run only the plan of this seed")
	replays     = flag.Uint64("faults.plans", 1, "with faults.replay, run the plans of so many consecutive seeds")
	episodesMax = flag.Int("faults.episodes", 0, "with faults.replay, play only so many episodes from the end of a plan")
	presetName  = flag.String("faults.preset", "all", "the faults to draw from")
	members     = flag.Int("faults.members", 0, "the size of the clusters, 3 or 5; 0 draws it")
	server      = flag.String("faults.server", "troupe", "the members' program: troupe, etcd, etcd-3.5 or last-release")
	emulated    = flag.Bool("faults.emulated", false, "slow the floods and omit the impatient callers, for an emulator")
	with        = flag.String("faults.with", "", "the program of every second member; empty draws it")
)

var programs = []harness.Kind{harness.Troupe, harness.Etcd, harness.Etcd35, harness.LastRelease}

func TestFaults(t *testing.T) {
	pl := plannerOfFlags(t)
	plans := pl.choose(*seed, *count)
	if *replay != 0 {
		plans = replayedPlans(pl)
	}
	if len(plans) == 0 {
		t.Fatalf("no fault of the preset %s fits such a cluster", *presetName)
	}
	var mu sync.Mutex
	var passed []plan
	t.Cleanup(func() { t.Log("passed:", coverage(passed)) })
	t.Cleanup(func() { logExceptions(t) })
	for _, p := range plans {
		t.Run(fmt.Sprint("replay=", p.seed), func(t *testing.T) {
			buildPrograms(t, p)
			t.Parallel()
			t.Cleanup(func() {
				mu.Lock()
				defer mu.Unlock()
				if !t.Failed() && !t.Skipped() {
					passed = append(passed, p)
				}
			})
			newRun(t, p).playAll()
		})
	}
}

func replayedPlans(pl planner) (plans []plan) {
	for i := range *replays {
		p := pl.draw(*replay + i)
		if *episodesMax > 0 {
			p.episodes = p.episodes[max(0, len(p.episodes)-*episodesMax):]
		}
		if len(p.episodes) > 0 {
			plans = append(plans, p)
		}
	}
	return plans
}

func TestFaults_RunsCoverTheTable(t *testing.T) {
	pl := planner{preset: presets["all"], others: usualOthers}
	short, long := pl.choose(1, shortRun), pl.choose(1, 500)
	restores := slices.ContainsFunc(short, func(p plan) bool { return p.restores })
	if got := coverage(short); len(got.names) != len(faultsLike("")) || !restores {
		t.Errorf("the short run has %v; it restores: %t", got, restores)
	}
	if got := coverage(long); len(got.pairs) != pairsOfKinds() {
		t.Errorf("the long run has %v", got)
	}
	for _, hard := range hardEpisodes {
		if !slices.ContainsFunc(long, func(p plan) bool { return slices.Contains(p.features(), hard) }) {
			t.Errorf("the long run lacks %s", hard)
		}
	}
}

// usualOthers makes a fifth of the clusters mixed.
var usualOthers = slices.Concat(slices.Repeat(programs[:1], 12), programs[1:])

func plannerOfFlags(t *testing.T) planner {
	chosen, known := presets[*presetName]
	if !known {
		t.Fatalf("there is no preset %q; choose from %v", *presetName, slices.Sorted(maps.Keys(presets)))
	}
	if *count < 1 {
		t.Fatalf("a run needs at least one fault, not %d", *count)
	}
	if !slices.Contains([]int{0, 3, 5}, *members) {
		t.Fatalf("a cluster has 3 or 5 members, not %d", *members)
	}
	pl := planner{preset: chosen, size: *members, server: programNamed(t, *server), others: usualOthers}
	switch {
	case pl.general && pl.server != harness.Troupe:
		t.Fatalf("the preset %s has faults that only this version survives; try guarantees", *presetName)
	case *with != "":
		pl.others = []harness.Kind{programNamed(t, *with)}
	case !pl.general:
		pl.others = []harness.Kind{pl.server}
	}
	return pl
}

func programNamed(t *testing.T, name string) harness.Kind {
	i := slices.IndexFunc(programs, func(k harness.Kind) bool { return k.String() == name })
	if i < 0 {
		t.Fatalf("there is no program %q; choose from %v", name, programs)
	}
	return programs[i]
}

// buildPrograms keeps the compiler from running beside the clusters.
func buildPrograms(t *testing.T, p plan) {
	if p.faults().has(upgrades) || slices.Contains(p.programs, harness.LastRelease) {
		harness.RequireLastRelease(t)
	}
	needed := slices.Clone(p.programs)
	if p.faults().has(etcdMembers) {
		needed = append(needed, harness.Etcd)
	}
	for _, program := range needed {
		_, err := harness.BinaryPath(program)
		must(t, err)
	}
	if p.restores {
		harness.TroupeCtlPath(t)
	}
}

type covered struct {
	faults       int
	names, pairs map[string]bool
}

func coverage(plans []plan) covered {
	c := covered{names: map[string]bool{}, pairs: map[string]bool{}}
	for _, p := range plans {
		for _, f := range p.faults() {
			c.faults++
			c.names[f.String()] = true
		}
		for _, e := range p.episodes {
			if len(e) == 2 {
				c.pairs[e.pair()] = true
			}
		}
	}
	return c
}

func (c covered) String() string {
	return fmt.Sprintf("%d faults, with %d of the table's %d, and %d of %d pairs of kinds", c.faults, len(c.names),
		len(faultsLike("")), len(c.pairs), pairsOfKinds())
}

func pairsOfKinds() int {
	kinds := map[kind]bool{}
	for _, a := range actions {
		kinds[a.kind] = true
	}
	return len(kinds) * (len(kinds) - 1) / 2
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
