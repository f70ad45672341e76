//go:build long

package guarantees

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/internal/callers"
	"troupe/integration/internal/history"
)

const (
	// election is the members' election timeout.
	election = time.Second
	// writePause is short enough that a write is lost with nearly every leader.
	writePause = 20 * time.Millisecond
)

// fault ends with all members running and connected.
type fault struct {
	name   string
	inject func(*run)
}

var faults = []fault{
	{"kill the leader", func(r *run) { r.failLeader(r.kill) }},
	{"freeze the leader", func(r *run) { r.failLeader(r.freeze) }},
	{"pause the leader", func(r *run) { r.failLeader(r.pause) }},
	{"cut the leader off", func(r *run) { r.failLeader(r.cutOff) }},
	{"kill a follower", func(r *run) { r.kill(r.follower()) }},
	{"freeze a follower", func(r *run) { r.freeze(r.follower()) }},
	{"pause a follower", func(r *run) { r.pause(r.follower()) }},
	{"cut a follower off", func(r *run) { r.cutOff(r.follower()) }},
}

// calm is the only stretch in which the checker demands that leases end and waiters go.
var calm = fault{"pause whoever leads, again and again", (*run).pauseLeaders}

// run is one cluster under test.
type run struct {
	*clustertest.Cluster
	t      *testing.T
	load   *clustertest.Workload
	random *rand.Rand
	puts   atomic.Int64
}

func (r *run) follower() *clustertest.Member {
	followers := r.Others(r.Leader(r.t))
	return followers[r.random.IntN(len(followers))]
}

// hold lets a fault last for a random time.
func (r *run) hold(least, most time.Duration) {
	time.Sleep(least + time.Duration(r.random.Int64N(int64(most-least))))
}

// failLeader injects a fault into the leader. The other members keep their quorum, so each gets a writer with patience.
func (r *run) failLeader(inject func(*clustertest.Member)) {
	leader := r.Leader(r.t)
	var writers sync.WaitGroup
	defer writers.Wait()
	failing, recovered := context.WithCancel(r.t.Context())
	defer recovered()
	for _, m := range r.Others(leader) {
		writers.Go(func() {
			defer r.load.History.Assume(history.Quorate, m.Name)()
			for ; failing.Err() == nil; time.Sleep(writePause) {
				r.putPatiently(m)
			}
		})
	}
	inject(leader)
}

func (r *run) putPatiently(m *clustertest.Member) {
	ctx, cancel := context.WithTimeout(r.t.Context(), clustertest.Patience+election)
	defer cancel()
	put := &pb.PutRequest{Key: []byte(clustertest.WorkloadPrefix + "patient"), Value: fmt.Append(nil, r.puts.Add(1))}
	_, _ = m.Recorded(r.load.History, "patient").Put(ctx, put) // the history has the result
}

func (r *run) kill(m *clustertest.Member) {
	m.Kill(r.t)
	r.load.Progress(r.t, 5)
	m.Start(r.t)
}

// freeze stops a member until the others have gone on without it.
func (r *run) freeze(m *clustertest.Member) {
	m.Freeze(r.t)
	r.hold(election, 2*election)
	r.load.Progress(r.t, 5)
	m.Thaw()
}

// pause stops a member so briefly that a leader wakes before, during or just after an election.
func (r *run) pause(m *clustertest.Member) {
	m.Freeze(r.t)
	r.hold(election/2, election*3/2)
	m.Thaw()
}

// cutOff isolates a member until it has held writes without a leader, and their callers have left.
func (r *run) cutOff(m *clustertest.Member) {
	r.Isolate(m)
	clustertest.Retry(r.t, m.String()+" loses its leader", func(context.Context) error {
		if m.Status(r.t).Leader != 0 {
			return errors.New("it knows one")
		}
		return nil
	})
	end := r.load.History.Assume(history.Leaderless, m.Name)
	time.Sleep(election)
	end()
	// The member has this time, and its round trips, to notice the last callers that left.
	r.load.Progress(r.t, 5)
	m.Status(r.t)
	r.Heal()
}

// pauseLeaders stops whoever leads for a little longer than the election timeout, again and again, as overload does.
// The cluster counts as calm meanwhile, for long enough that dead leases must end and waiters be withdrawn.
func (r *run) pauseLeaders() {
	defer r.load.History.Assume(history.Calm, "")()
	for end := time.Now().Add(callers.SessionTTL + clustertest.Patience + election); time.Now().Before(end); {
		leader := r.Leader(r.t)
		leader.Freeze(r.t)
		time.Sleep(election * 6 / 5)
		leader.Thaw()
		time.Sleep(election)
	}
}
