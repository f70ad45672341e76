//go:build long

package faults

import (
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/internal/callers"
	"troupe/integration/internal/history"
)

// entriesForSnapshot is how many a member must miss to fall behind a short log.
const entriesForSnapshot = 300

func (r *run) kill(struck group) func() {
	for _, m := range struck {
		m.Kill(r.t)
	}
	return func() { r.launch(struck...) }
}

func (r *run) stop(struck group) func() {
	for _, m := range struck {
		if exceptionsUsed.If(etcdKilled, isEtcd(m) && !r.alone()) {
			m.Kill(r.t)
		} else {
			m.Terminate(r.t)
		}
	}
	return func() { r.launch(struck...) }
}

// killInCatchUp aims at recovery, and at the transfer and installation of a snapshot.
func (r *run) killInCatchUp(struck group) func() {
	launch := r.kill(struck)
	for range 3 {
		r.AdvanceLog(r.t, entriesForSnapshot)
		launch()
		r.hold(20*time.Millisecond, 300*time.Millisecond)
		if !struck[0].Running() {
			r.t.Fatalf("%s exited during recovery", struck[0])
		}
		r.kill(struck)
	}
	return launch
}

func (r *run) compact() { r.load.Compact(r.t) }

// defragment does not wait for the calls. Only a kill may make one fail.
func (r *run) defragment(members group) func() {
	var calls sync.WaitGroup
	ctx, errs := harness.Context(r.t, 3*clustertest.Timeout), make([]error, len(members))
	for i, m := range members {
		calls.Go(func() { _, errs[i] = m.API.Defragment(ctx, &pb.DefragmentRequest{}) })
	}
	r.afterwards(func() {
		calls.Wait()
		for i, m := range members {
			interrupted := slices.Contains(r.now.struck, m) && status.Code(errs[i]) == codes.Unavailable
			if errs[i] != nil && !exceptionsUsed.If(memberFailed, interrupted) {
				r.t.Errorf("defragment %s: %v", m, errs[i])
			}
		}
	})
	r.hold(0, 20*time.Millisecond)
	return nothing
}

func (r *run) killInDefragmentation(struck group) func() {
	r.defragment(struck)
	return r.kill(struck)
}

// freeze lasts until the others have gone on. So a deposed leader wakes with reads waiting in its sockets, which etcd
// answered from stale state (https://github.com/etcd-io/etcd/issues/20418).
func (r *run) freeze(struck group) func() {
	for _, m := range struck {
		m.Freeze(r.t)
	}
	r.hold(r.election, 2*r.election)
	return func() {
		for _, m := range struck {
			m.Thaw()
		}
	}
}

// pause is so brief that a leader wakes before, during or just after an election.
func (r *run) pause(struck group) func() {
	r.pauseFor(struck[0], r.election/2, r.election*3/2)
	return nothing
}

// pauseInTurn leaves no time to recover between two pauses.
func (r *run) pauseInTurn(struck group) func() {
	for _, m := range struck {
		r.pauseFor(m, r.election/2, 3*r.election)
	}
	return nothing
}

func (r *run) pauseFor(m *clustertest.Member, least, most time.Duration) {
	m.Freeze(r.t)
	r.hold(least, most)
	m.Thaw()
}

// pauseLeaders stops whoever leads for a little longer than the election timeout, again and again, as overload does.
// The cluster counts as calm meanwhile, for long enough that dead leases must end and waiters be withdrawn.
func (r *run) pauseLeaders(group) func() {
	defer r.load.History.Assume(history.Calm, "")()
	for end := time.Now().Add(callers.SessionTTL + clustertest.CleanupTimeout + r.election); time.Now().Before(end); {
		r.pauseFor(r.Leader(r.t), r.election*12/10, r.election*13/10)
		time.Sleep(r.election)
	}
	r.now.began = time.Now()
	return nothing
}

// forgetLongFaults begins a new history if a member may have given up a withdrawal in this one.
func (r *run) forgetLongFaults() {
	if exceptionsUsed.If(withdrawalGivenUp, r.longest > clustertest.CleanupTimeout) {
		r.renewWorkload()
	}
}
