//go:build long

package faults

import (
	"slices"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

// A cluster with etcd or 0.5.0, which repeats no write, may fail writes when its leader fails. But it fails no more
// than with 0.5.0 in place of this version.
func TestMixedClustersFailNoMoreWrites(t *testing.T) {
	harness.RequireRelease(t, harness.Release05)
	defer logExcuses(t)
	for _, other := range []harness.Kind{harness.Etcd35, harness.Etcd, harness.Release05} {
		var failed [2]int
		t.Run(other.String(), func(t *testing.T) { // side by side, so that a busy machine slows both alike
			for i, program := range []harness.Kind{harness.Troupe, harness.Release05} {
				t.Run(program.String(), func(t *testing.T) {
					t.Parallel()
					failed[i] = failEachLeader(t, other, program, program)
				})
			}
		})
		if failed[0] > failed[1] {
			t.Errorf("beside %s, %d writes have failed, and %d with 0.5.0", other, failed[0], failed[1])
		}
	}
}

// failEachLeader lets each member lead and fail in each way, and counts the writes that fail on the others.
func failEachLeader(t *testing.T, programs ...harness.Kind) int {
	r := newRun(t, plan{programs: programs, election: time.Second, episodes: each(presets["writes-in-failover"].pattern)})
	r.start()
	r.load = r.StartWorkload(t, 1)
	for _, m := range slices.Repeat(r.Members, 2) {
		for _, e := range r.episodes {
			r.MoveLeader(t, m)
			r.play(e)
		}
	}
	must(t, without(r.load.Finish(t), mixedWrite, history.AbandonedWrite, history.Failover).Err())
	t.Log(&r.writes.tally)
	return r.writes.failed()
}
