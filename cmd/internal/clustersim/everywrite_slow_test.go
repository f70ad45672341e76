//go:build slow

package clustersim

import (
	"slices"
	"testing"
)

// TestCrashAtEveryWrite repeats one run, and crashes before and after each disk operation, from the first start until
// it has cut a segment, taken a snapshot and released a segment. Each crash is a kill, and a power loss with two
// outcomes. The member must recover, and survive another power loss.
func TestCrashAtEveryWrite(t *testing.T) {
	for i := range max(1, *runs/100) {
		seed := *firstSeed + i
		whole, last := workUntilCrash(t, seed, crashPlan{}, func(*process) {}), 0
		for _, name := range slices.Concat(cutOperations, snapshotOperations) {
			at := slices.Index(whole.crashes.operations, name)
			if at < 0 {
				t.Fatalf("seed %d has no %q", seed, name)
			}
			last = max(last, at)
		}
		t.Logf("seed %d: %d operations", seed, last+1)
		for at := range last + 1 {
			for outcome := range 6 {
				workUntilCrash(t, seed, crashPlan{n: at + 1, after: outcome%2 == 0}, func(p *process) {
					w := p.w
					if !p.dead {
						w.fail(liveness, "the run has not reached its crash")
					}
					for range outcome {
						w.random.Uint64()
					}
					p.crash(outcome < 4)
					p = w.startAlone(crashPlan{})
					p.work(5)
					w.requireOfAll("all watches catch up", (*process).watchesCaughtUp)
					p.crash(true)
				})
			}
		}
	}
}

func workUntilCrash(t *testing.T, seed uint64, plan crashPlan, then func(*process)) *world {
	w := newCrashWorld(t, seed, none)
	w.members[0].disk.SetSegmentBytes(1024)
	w.cfg.MaxWALs, w.cfg.MaxSnapshots, w.cfg.SnapshotCount, w.cfg.BatchLimit = 1, 1, 4, 2
	w.play(func() {
		p := w.startAlone(plan)
		p.work(200)
		then(p)
	})
	if w.failure != nil {
		t.Fatalf("seed %d, crash at %+v: %v", seed, plan, w.failure)
	}
	return w
}
