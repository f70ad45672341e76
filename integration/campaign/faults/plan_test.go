//go:build long

package faults

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	episodesPerPlan = 6
	// seedsPerChoice is how many seeds compete for each place in a run.
	seedsPerChoice = 300
)

// hardEpisodes belong into every long run.
var hardEpisodes = []string{
	"[slow the disk of all members kill the leader]",
	"[fill the disk of a follower slow the disk of all members]",
}

// episode is one fault, or two of which the second begins during the first.
type episode []fault

func (e episode) has(k kind) bool {
	return slices.ContainsFunc(e, func(f fault) bool { return f.kind == k })
}

// pair names the kinds that overlap.
func (e episode) pair() string {
	return fmt.Sprint(min(e[0].kind, e[1].kind), " and ", max(e[0].kind, e[1].kind))
}

// plan is what a seed decides.
type plan struct {
	seed     uint64
	programs []harness.Kind
	// No assertion depends on the election timeout. A short one on a busy machine only adds elections.
	election   time.Duration
	valueBytes int
	shortLog   bool
	episodes   []episode
	// restores says that a backup becomes a cluster of the other size at the end.
	restores bool
}

func (p plan) String() string {
	return fmt.Sprintf("%v, election timeout %v, values of up to %d bytes, short log %t", p.programs, p.election,
		p.valueBytes, p.shortLog)
}

func (p plan) faults() episode { return slices.Concat(p.episodes...) }

// losesWrites reports whether a member runs a program that does not repeat the writes which a leader takes with it.
func (p plan) losesWrites() bool {
	return slices.ContainsFunc(p.programs, func(k harness.Kind) bool {
		return k == harness.Etcd || k == harness.Etcd35
	})
}

// features lists what the plan adds to a run's coverage.
func (p plan) features() []string {
	features := []string{fmt.Sprint("with ", p.programs[1]), fmt.Sprint("restores ", p.restores)}
	for _, e := range p.episodes {
		if len(e) == 1 {
			features = append(features, e[0].String(), e[0].String()+" alone")
		} else {
			features = append(features, e[0].String(), e[1].String(), e.pair())
		}
		if slices.Contains(hardEpisodes, fmt.Sprint(e)) {
			features = append(features, fmt.Sprint(e))
		}
	}
	slices.Sort(features)
	return slices.Compact(features)
}

// planner draws plans.
type planner struct {
	preset
	// size is drawn if it is 0.
	size int
	// server is the members' program. Every second member runs one of others instead, which is drawn.
	server harness.Kind
	others []harness.Kind
}

func pick[T any](random *rand.Rand, options ...T) T { return options[random.IntN(len(options))] }

func (pl planner) draw(seed uint64) plan {
	random := rand.New(rand.NewPCG(seed, 0))
	p := plan{seed: seed, election: time.Second, valueBytes: pick(random, 16, 4<<10, 128<<10)}
	size := 3
	if pl.general {
		size = pick(random, 3, 3, 5)
		p.election = pick(random, time.Second/2, time.Second)
		p.shortLog = pick(random, false, true)
		p.restores = random.IntN(8) == 0
	}
	p.programs = clustertest.Of(cmp.Or(pl.size, size), pl.server)
	other := pick(random, pl.others...)
	for i := 1; i < len(p.programs); i += 2 {
		p.programs[i] = other
	}
	// Most plans do without etcd, so that every guarantee is checked.
	withEtcd := random.IntN(3) == 0
	faults := slices.DeleteFunc(faultsLike(pl.pattern), func(f fault) bool {
		return f.has(uniform) && other != pl.server || f.has(mixed) && other == pl.server ||
			f.has(shortLog) && !p.shortLog || f.has(longLog) && p.shortLog || f.kind == etcdMembers && !withEtcd
	})
	for len(faults) > 0 && len(p.episodes) < episodesPerPlan {
		e := episode{pick(random, faults...)}
		seconds := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !e[0].admits(f, len(p.programs)) })
		if pl.general && len(seconds) > 0 && random.IntN(4) > 0 {
			e = append(e, pick(random, seconds...))
		}
		p.episodes = append(p.episodes, e)
	}
	// Only in a calm stretch does the checker demand that leases end and waiters go.
	if calm := faultsLike("keep pausing"); slices.Contains(faults, calm[0]) && (!pl.general || random.IntN(3) == 0) {
		p.episodes = append(p.episodes, calm)
	}
	return p
}

// choose returns plans with at least so many faults. Each is the one among the next seeds that adds the most features.
func (pl planner) choose(seed uint64, count int) (plans []plan) {
	covered := map[string]bool{}
	// A new fault counts twice, so that even a short run has all.
	news := func(p plan) int {
		return len(slices.DeleteFunc(p.features(), func(f string) bool { return covered[f] })) +
			len(slices.DeleteFunc(p.faults(), func(f fault) bool { return covered[f.String()] }))
	}
	for count > 0 {
		var candidates []plan
		for range seedsPerChoice {
			candidates = append(candidates, pl.draw(seed))
			seed++
		}
		best := slices.MaxFunc(candidates, func(a, b plan) int { return news(a) - news(b) })
		if len(best.episodes) == 0 {
			return nil
		}
		for _, feature := range best.features() {
			covered[feature] = true
		}
		plans = append(plans, best)
		count -= len(best.faults())
	}
	return plans
}
