//go:build long

package leaderfailures

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var (
	count    = flag.Int("failures.count", 4, "the number of failures in clusters of this version")
	clusters = flag.Int("failures.clusters", 2, "the number of clusters that share them")
	mixed    = flag.Int("failures.mixed", 12, "the number of failures in each mixed cluster")
)

func TestMain(m *testing.M) { harness.Main(m) }

const (
	// warmUp fills the pipeline before a failure, and keeps the writes going after it.
	warmUp = 300 * time.Millisecond
	// pauseLength is about the election timeout, so that the leader wakes before, during or after the election.
	pauseLength, pauseSpread = 900 * time.Millisecond, 100 * time.Millisecond
)

// failure takes the leader away and brings it back.
type failure func(t *testing.T, c *clustertest.Cluster, leader *clustertest.Member, round int)

func kill(t *testing.T, c *clustertest.Cluster, leader *clustertest.Member, _ int) {
	leader.Kill(t)
	c.Leader(t)
	leader.Start(t)
}

func freeze(t *testing.T, c *clustertest.Cluster, leader *clustertest.Member, _ int) {
	leader.Freeze(t)
	c.Leader(t)
	time.Sleep(warmUp)
	leader.Thaw()
}

func cutOff(t *testing.T, c *clustertest.Cluster, leader *clustertest.Member, _ int) {
	c.Isolate(leader)
	c.Leader(t)
	c.Heal()
}

func pause(t *testing.T, _ *clustertest.Cluster, leader *clustertest.Member, round int) {
	leader.Freeze(t)
	time.Sleep(pauseLength + time.Duration(round%5)*pauseSpread)
	leader.Thaw()
}

// failLeaders lets each member lead and fail in turn, and returns what the writes to the others came to.
func failLeaders(t *testing.T, o clustertest.Options, failures []failure, rounds int) *tally {
	c := clustertest.Start(t, o)
	load := c.StartWorkload(t, 1)
	writes := newSender(t, c, load.History)
	for round := range rounds {
		leader := c.Members[round%len(c.Members)]
		c.MoveLeader(t, leader)
		load.Progress(t, 2)
		stop := writes.start(t, c.Others(leader))
		time.Sleep(warmUp)
		failures[round%len(failures)](t, c, leader, round)
		c.Leader(t)
		stop()
	}
	load.Check(t)
	t.Logf("%d failures: %v", rounds, &writes.tally)
	return &writes.tally
}

func TestNoWriteFails(t *testing.T) {
	for i := range *clusters {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			// Behind the proxies that a partition needs, a killed leader does not refuse connections.
			o, failures := clustertest.Options{}, []failure{kill, freeze, kill, pause}
			if i%2 == 1 {
				o.Partitions, failures = true, []failure{cutOff, pause, cutOff, freeze, kill}
			}
			if got := failLeaders(t, o, failures, (*count+i) / *clusters); got.failed() > 0 {
				t.Errorf("writes have failed: %v", got)
			}
		})
	}
}

func TestMixedClustersFailNoMoreWrites(t *testing.T) {
	harness.RequireRelease(t, harness.Release05)
	for _, other := range []harness.Kind{harness.Etcd35, harness.Etcd, harness.Release05} {
		t.Run(other.String(), func(t *testing.T) {
			t.Parallel()
			var failed [2]int
			t.Run("with", func(t *testing.T) { // side by side, so that a busy machine slows both alike
				for i, kind := range []harness.Kind{harness.Troupe, harness.Release05} {
					t.Run(kind.String(), func(t *testing.T) {
						t.Parallel()
						o := clustertest.Options{Kinds: []harness.Kind{other, kind, kind}, Partitions: true}
						failed[i] = failLeaders(t, o, []failure{kill, freeze, cutOff, pause}, *mixed).failed()
					})
				}
			})
			if failed[0] > failed[1] {
				t.Errorf("%d writes have failed, and %d with 0.5.0", failed[0], failed[1])
			}
		})
	}
}
