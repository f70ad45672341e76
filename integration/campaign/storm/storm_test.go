//go:build long

package storm

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"troupe/integration/harness"
)

var (
	minutes   = flag.Int("storm.minutes", 0, "length of the storm in minutes; 0: the short form")
	stormSeed = flag.Uint64("storm.seed", 1, "seed of the clients' choices")
)

const (
	// firstStorm makes the member create what it keeps; shortStorm is the short form.
	firstStorm = 2 * time.Second
	shortStorm = 8 * time.Second
	// patience is how much longer a storm goes on if something has not happened yet.
	patience = time.Minute
	// roundStorm is one storm of the long form.
	roundStorm = time.Minute
	// calmTimeout is how long a member may take to let go of everything: leases of a few seconds expire, connections that
	// were opened and left are cut after ten seconds, and the machine may be slow.
	calmTimeout = 2 * time.Minute
)

func TestStorm_LeavesNothingBehind(t *testing.T) {
	harness.TroupeOnly(t, "what must be zero is told by troupe's own gauges")
	s := harness.Start(t, harness.Options{Args: []string{"--enable-pprof"}})
	t.Logf("seed %d", *stormSeed)
	seeds := source(*stormSeed)
	rage(t, s, seeds, firstStorm)
	base := awaitCalm(t, s, nil)
	t.Logf("the base: %d goroutines, %d actors, %d open descriptors", base.Goroutines, len(base.Actors),
		len(base.Descriptors))
	rounds, length := 1, shortStorm
	if *minutes > 0 {
		rounds, length = *minutes, roundStorm
	}
	for round := range rounds {
		done := rage(t, s, seeds, length)
		after := awaitCalm(t, s, base)
		t.Logf("storm %d: %v; after it %d goroutines, %d actors, %d open descriptors, %.0f MiB resident", round+1, done.count,
			after.Goroutines, len(after.Actors), len(after.Descriptors),
			after.Gauges["process_resident_memory_bytes"]/(1<<20))
	}
	s.Terminate(t)
}

// awaitCalm waits until nothing is left that the base does not have, and gives the look at that moment. Without a base
// each look is compared with the one before: a member that still lets go of things shows less from look to look.
func awaitCalm(t *testing.T, s *harness.Server, base *Look) *Look {
	t.Helper()
	ctx := harness.Context(t, calmTimeout)
	left := []string{"there was no look"}
	var before *Look
	for {
		now, err := LookAt(ctx, s)
		switch {
		case err != nil:
			left = []string{err.Error()}
		case base != nil:
			left = now.leftovers(base)
		case before != nil:
			left = slices.DeleteFunc(append(now.leftovers(before), before.leftovers(now)...), keptForAWhile)
			if now.Goroutines != before.Goroutines {
				left = append(left, fmt.Sprintf("%d goroutines, a moment before %d", now.Goroutines, before.Goroutines))
			}
		}
		if before = now; len(left) == 0 {
			return now
		}
		select {
		case <-time.After(lookInterval):
		case <-ctx.Done():
			t.Fatalf("after %v something is left:\n%s\nthe most frequent goroutines:\n%s", calmTimeout,
				strings.Join(left, "\n"), stacks(context.WithoutCancel(t.Context()), s))
		}
	}
}

// keptForAWhile reports whether a leftover is history that is kept for some seconds on purpose. The base need not wait
// for that; after the storm it must be gone.
func keptForAWhile(leftover string) bool {
	return strings.HasPrefix(leftover, "troupe_watch_history_kept_bytes ")
}

// lookInterval is the pause between two looks: each costs the member a few milliseconds.
const lookInterval = 200 * time.Millisecond

// rage lets all mischief loose for a while, and on a slow machine until all of it has happened; it ends it, and gives
// the tally.
func rage(t *testing.T, s *harness.Server, seeds *rand.Rand, length time.Duration) *Tally {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), length+patience)
	defer cancel()
	c := NewTally(ctx)
	var group sync.WaitGroup
	for _, m := range allMischief {
		for range m.clients {
			own := source(seeds.Uint64())
			group.Go(func() {
				for ctx.Err() == nil {
					if err := m.act(ctx, s, c, own.Uint64()); err != nil {
						c.ok(m.name, err)
					}
				}
			})
		}
	}
	for Pause(ctx, length); ctx.Err() == nil && len(c.missing()) > 0; {
		Pause(ctx, lookInterval)
	}
	cancel()
	group.Wait()
	for _, err := range c.wrong[:min(len(c.wrong), 10)] {
		t.Errorf("in the storm: %v", err)
	}
	for _, name := range c.missing() {
		t.Errorf("%s never happened; there was only %v", name, slices.Sorted(maps.Keys(c.count)))
	}
	if !s.Running() {
		t.Fatalf("the member has ended")
	}
	return c
}

// missing names what must happen and has not: without it the storm would prove less than it says.
func (c *Tally) missing() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(mustHappen), func(name string) bool {
		return c.count[name] > 0
	})
}
