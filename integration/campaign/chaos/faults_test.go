//go:build long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// Each fault ends with all members running and connected.
type fault struct {
	name   string
	inject func(*run)
}

var commonFaults = []fault{
	{"kill the leader", func(r *run) { r.kill(r.leaderSide()) }},
	{"kill followers", func(r *run) { r.kill(r.followers()) }},
	{"kill a member while it catches up", (*run).killDuringCatchUp},
	{"kill a member while it compacts and defragments", (*run).killDuringMaintenance},
	{"kill all members", (*run).killAll},
	{"stop and restart all members", (*run).restartAll},
	{"pause the leader until it is replaced", (*run).pauseLeader},
	{"pause each member", (*run).pauseEach},
	{"isolate the leader", (*run).isolateLeader},
	{"refuse connections to the leader", (*run).refuseLeader},
	{"isolate followers until they need a snapshot", func(r *run) { r.forceSnapshot(r.followers(), false) }},
	{"isolate the leader across a compaction", func(r *run) { r.forceSnapshot(r.leaderSide(), true) }},
	{"drop messages from the leader", func(r *run) { r.cutOneWay(r.leaderSide(), outgoing) }},
	{"drop messages to the leader", func(r *run) { r.cutOneWay(r.leaderSide(), incoming) }},
	{"drop messages from followers", func(r *run) { r.cutOneWay(r.followers(), outgoing) }},
	{"drop messages to followers", func(r *run) { r.cutOneWay(r.followers(), incoming) }},
	{"replace a member", (*run).replace},
	{"compact and defragment", (*run).maintain},
}

// etcd does not pass these: it exits when its disk is full.
var diskFaults = []fault{
	{"slow down all disks", (*run).slowAll},
	{"slow down a follower's disk", (*run).slowFollower},
	{"hang the leader's disk", (*run).hangLeader},
	{"fill a disk", (*run).fillOne},
	{"slow down all disks and kill the leader", (*run).slowAllAndKill},
	{"fill a follower's disk and slow down the others", (*run).fillOneSlowOthers},
}

func (r *run) kill(group []*clustertest.Member) {
	for _, m := range group {
		m.Kill(r.t)
	}
	r.majorityServes(group)
	r.Start(r.t)
}

// killDuringCatchUp aims at recovery and at the transfer and installation of a snapshot.
func (r *run) killDuringCatchUp() {
	m := r.followers()[0]
	m.Kill(r.t)
	for range 3 {
		r.AdvanceLog(r.t, entriesForSnapshot)
		m.Launch(r.t)
		r.hold(20*time.Millisecond, 300*time.Millisecond)
		if !m.Running() {
			r.t.Fatalf("%s exited during recovery", m)
		}
		m.Kill(r.t)
	}
	m.Start(r.t)
}

func (r *run) killDuringMaintenance() {
	m := r.anyMember()
	r.load.Compact(r.t)
	var call sync.WaitGroup
	ctx := harness.Context(r.t, clustertest.Timeout)
	call.Go(func() {
		// The kill may interrupt it.
		if _, err := m.API.Defragment(ctx, &pb.DefragmentRequest{}); err != nil && status.Code(err) != codes.Unavailable {
			r.t.Errorf("defragment %s: %v", m, err)
		}
	})
	r.hold(0, 20*time.Millisecond)
	m.Kill(r.t)
	call.Wait()
	m.Start(r.t)
}

func (r *run) killAll() {
	for _, m := range r.Members {
		m.Kill(r.t)
	}
	r.Start(r.t)
}

func (r *run) restartAll() {
	for _, i := range r.random.Perm(len(r.Members)) {
		r.Members[i].Terminate(r.t)
	}
	r.Start(r.t)
}

// pauseLeader wakes a deposed leader with reads waiting in its sockets. etcd answered such reads from stale state
// (https://github.com/etcd-io/etcd/issues/20418).
func (r *run) pauseLeader() {
	group := r.leaderSide()
	for _, m := range group {
		m.Freeze(r.t)
	}
	r.majorityServes(group)
	for _, m := range group {
		m.Thaw()
	}
}

// pauseEach pauses the members in turn, for less or more than an election timeout, with no time to recover between.
func (r *run) pauseEach() {
	for _, i := range r.random.Perm(len(r.Members)) {
		r.Members[i].Freeze(r.t)
		r.hold(*election/2, 3**election)
		r.Members[i].Thaw()
	}
}

func (r *run) isolateLeader() {
	group := r.leaderSide()
	r.Isolate(group...)
	r.majorityServes(group)
	r.Heal()
}

// refuseLeader causes a fast failover away from a living leader.
func (r *run) refuseLeader() {
	leader := r.Leader(r.t)
	r.Refuse(leader)
	r.majorityServes([]*clustertest.Member{leader})
	r.Heal()
}

// forceSnapshot makes running members install a snapshot. Their watches must continue or, after a compaction, be
// canceled.
func (r *run) forceSnapshot(group []*clustertest.Member, compact bool) {
	before := map[*clustertest.Member]int{}
	for _, m := range group {
		before[m] = m.SnapshotsReceived(r.t)
	}
	r.Isolate(group...)
	r.majorityServes(group)
	for _, m := range group {
		// troupe keeps its log for followers that it has heard from recently. etcd 3.5 counts a silent one as active.
		clustertest.Retry(r.t, "the leader loses "+m.String(), func(context.Context) error {
			leader, label := r.Leader(r.t), fmt.Sprintf(`Remote="%x"`, m.ID)
			if leader.Kind == harness.Troupe && leader.Metric(r.t, "etcd_network_active_peers", label) > 0 {
				time.Sleep(200 * time.Millisecond) // scrapes are expensive
				return errors.New("it is still an active peer")
			}
			return nil
		})
	}
	r.AdvanceLog(r.t, entriesForSnapshot)
	if compact {
		r.load.Compact(r.t)
	}
	sender := r.Leader(r.t)
	r.Heal()
	if sender.Log().Contains("skip compaction since there is an inflight snapshot") {
		return // etcd keeps its log for 30 s after sending a snapshot, so entries may do
	}
	for _, m := range group {
		m.WaitSnapshots(r.t, before[m]+1)
	}
}

type direction int

const (
	outgoing direction = iota
	incoming
)

func (r *run) cutOneWay(group []*clustertest.Member, d direction) {
	for _, m := range group {
		for _, other := range r.Others(group...) {
			if d == outgoing {
				r.Cut(m, other)
			} else {
				r.Cut(other, m)
			}
		}
	}
	r.hold(*election/2, 2**election)
	r.majorityServes(group)
	r.Heal()
}

// replace removes a dead or running member and adds a new one as a voter or through a learner.
func (r *run) replace() {
	old := r.anyMember()
	if r.random.IntN(2) == 0 {
		old.Kill(r.t)
	}
	r.Remove(r.t, old)
	if err := os.RemoveAll(old.Dir); err != nil { // a long run would fill the disk with preallocated WALs
		r.t.Fatal(err)
	}
	if r.random.IntN(2) == 0 {
		r.Add(r.t, old.Kind)
	} else {
		r.Promote(r.t, r.AddLearner(r.t, old.Kind))
	}
}

// exchange kills two members of different kinds, and starts each kind on the other's data.
func (r *run) exchange() {
	a, b := r.anyMember(), r.anyMember()
	for a.Kind == b.Kind {
		b = r.anyMember()
	}
	a.Kill(r.t)
	b.Kill(r.t)
	kind := a.Kind
	a.UseKind(r.t, b.Kind)
	b.UseKind(r.t, kind)
	r.Start(r.t)
}

func (r *run) maintain() {
	r.load.Compact(r.t)
	for _, m := range r.Members {
		if _, err := m.API.Defragment(harness.Context(r.t, clustertest.Timeout), &pb.DefragmentRequest{}); err != nil {
			r.t.Fatalf("defragment %s: %v", m, err)
		}
	}
}
