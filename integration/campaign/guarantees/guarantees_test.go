//go:build long

package guarantees

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/internal/history"
)

var (
	faultCount = flag.Int("guarantees.faults", len(faults), "the number of faults")
	clusters   = flag.Int("guarantees.clusters", 1, "the number of clusters that share them")
	seed       = flag.Uint64("guarantees.seed", 1, "seed of the faults and the callers")
	server     = flag.String("guarantees.server", "troupe", "troupe, etcd or last-release")
)

// faultsPerCalm is how many faults come between two calm stretches.
const faultsPerCalm = 24

// methods must each have been answered, or a verdict would prove little.
var methods = []string{
	"Range", "Put", "DeleteRange", "Txn", "LeaseGrant", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseRevoke",
	"Lock", "Unlock", "Campaign", "Proclaim", "Leader", "Observe", "Resign",
}

func TestMain(m *testing.M) { harness.Main(m) }

func TestGuarantees(t *testing.T) {
	kinds := []harness.Kind{harness.Troupe, harness.Etcd, harness.LastRelease}
	i := slices.IndexFunc(kinds, func(k harness.Kind) bool { return k.String() == *server })
	if i < 0 {
		t.Fatalf("unknown server %q; use one of %v", *server, kinds)
	}
	for n := range *clusters {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			r := start(t, prepare(t, kinds[i]), *seed+uint64(n))
			verdict := r.campaign((*faultCount + n) / *clusters)
			t.Logf("answers: %v", verdict.Answered)
			if err := verdict.Err(); err != nil {
				t.Fatal(err)
			}
			for _, method := range methods {
				if verdict.Answered[method] == 0 {
					t.Errorf("no call of %s was answered", method)
				}
			}
			r.Converge(t)
		})
	}
}

func prepare(t *testing.T, kind harness.Kind) *clustertest.Cluster {
	return clustertest.New(t, clustertest.Options{Kinds: clustertest.Of(3, kind), Partitions: true,
		Args: []string{fmt.Sprint("--election-timeout=", election.Milliseconds())}})
}

func start(t *testing.T, c *clustertest.Cluster, seed uint64) *run {
	c.Start(t)
	r := &run{Cluster: c, t: t, load: c.StartWorkload(t, seed), random: rand.New(rand.NewPCG(seed, 1))}
	r.load.AddImpatientCallers(seed)
	r.load.Progress(t, 5)
	return r
}

// campaign injects faults, each kind equally often, and returns the verdict.
func (r *run) campaign(count int) history.Verdict {
	var order []int
	for n := 1; n <= count; n++ {
		if len(order) == 0 {
			order = r.random.Perm(len(faults))
			r.load.Compact(r.t)
		}
		r.inject(faults[order[0]])
		order = order[1:]
		if n%faultsPerCalm == 0 || n == count {
			r.inject(calm)
		}
	}
	return r.load.Finish(r.t)
}

func (r *run) inject(f fault) {
	r.t.Logf("%.3f s, leader %s: %s", r.load.History.Elapsed().Seconds(), r.Leader(r.t).Name, f.name)
	f.inject(r)
	r.load.Progress(r.t, 5)
}
