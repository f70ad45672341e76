//go:build long

package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

var (
	minutes = flag.Float64("chaos.minutes", 0, "repeat the faults for at least this many minutes")
	seed    = flag.Uint64("chaos.seed", 1, "seed of the fault schedule and the workload")
	members = flag.Int("chaos.members", 0, "size of the cluster; 0 runs three and five members side by side")
	etcd35  = flag.Bool("chaos.etcd35", false, "run etcd 3.5 on every second member, without the disk faults")
	// No assertion depends on it: a short timeout on a busy machine only adds elections.
	election = flag.Duration("chaos.election", time.Second, "election timeout; pauses and other waits follow it")
)

// Short faults are repaired from the raft log; a member that misses entriesForSnapshot entries needs a snapshot.
func serverArgs() []string {
	return []string{"--snapshot-count=50", "--snapshot-catchup-entries=100",
		fmt.Sprint("--election-timeout=", election.Milliseconds()),
		fmt.Sprint("--heartbeat-interval=", election.Milliseconds()/10),
		fmt.Sprint("--raft-read-timeout=", 5**election)}
}

const entriesForSnapshot = 300

// The pauses among the faults cover etcd-io/etcd#20418: stale linearizable reads after SIGSTOP.
func TestChaos(t *testing.T) {
	sizes := []int{3, 5}
	if *members != 0 {
		sizes = []int{*members}
	}
	for _, size := range sizes {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			t.Parallel()
			kinds := clustertest.Of(size, harness.Troupe)
			for i := 1; *etcd35 && i < size; i += 2 {
				kinds[i] = harness.Etcd35
			}
			c := clustertest.Start(t, clustertest.Options{
				Kinds: kinds, Args: serverArgs(), Partitions: true, SlowDisks: true, SoundFiles: true,
			})
			r := &run{Cluster: c, t: t, load: c.StartWorkload(t, *seed), random: rand.New(rand.NewPCG(*seed, uint64(size)))}
			if !*etcd35 { // whose Lock service gives fewer guarantees
				r.load.AddImpatientCallers(*seed)
			}
			end := time.Now().Add(time.Duration(*minutes * float64(time.Minute)))
			r.load.Progress(t, 5)
			r.round()
			for time.Now().Before(end) && !t.Failed() {
				r.round()
			}
			r.load.Check(t)
			if size == 3 {
				r.restoreInto(5)
			} else {
				r.restoreInto(3)
			}
		})
	}
}

// run is one cluster under test.
type run struct {
	*clustertest.Cluster
	t      *testing.T
	load   *clustertest.Workload
	random *rand.Rand
}

// round injects every fault once. A lease that nobody renews must expire meanwhile.
func (r *run) round() {
	abandoned := r.grant(time.Second)
	faults := slices.Concat(commonFaults, diskFaults)
	if *etcd35 {
		faults = append(slices.Clone(commonFaults), fault{"exchange the programs of two members", (*run).exchange})
	}
	for _, i := range r.random.Perm(len(faults)) {
		r.inject(faults[i].name, faults[i].inject)
	}
	r.awaitExpiry(abandoned)
}

// inject runs one fault. After it, all members must serve again and have the same hash, and a renewed lease must live.
func (r *run) inject(name string, fault func(*run)) {
	r.t.Logf("%s seed %d, leader %s: %s", time.Now().Format("15:04:05.000"), *seed, r.Leader(r.t), name)
	checkLease := r.keepLease()
	fault(r)
	r.load.Progress(r.t, 3)
	checkLease()
	r.Converge(r.t)
}

// followers returns the largest minority that excludes the leader.
func (r *run) followers() []*clustertest.Member { return r.minorityWithout(r.Leader(r.t)) }

// leaderSide returns the largest minority that includes the leader.
func (r *run) leaderSide() []*clustertest.Member {
	leader := r.Leader(r.t)
	return append(r.minorityWithout(leader)[1:], leader)
}

func (r *run) minorityWithout(m *clustertest.Member) []*clustertest.Member {
	others := r.Others(m)
	r.random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return others[:len(r.Members)/2]
}

func (r *run) anyMember() *clustertest.Member { return r.Members[r.random.IntN(len(r.Members))] }

// hold lets a fault last for a random time. No assertion depends on that time.
func (r *run) hold(least, most time.Duration) {
	time.Sleep(least + time.Duration(r.random.Int64N(int64(most-least))))
}

// majorityServes requires progress from the members outside the group.
func (r *run) majorityServes(group []*clustertest.Member) {
	r.load.Progress(r.t, 5, r.Others(group...)...)
}
