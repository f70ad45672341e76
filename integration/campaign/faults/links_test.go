//go:build long

package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/internal/history"
)

// cutOff lasts until a member has held writes without a leader, and their callers have left.
func (r *run) cutOff(struck group) func() {
	r.Isolate(struck...)
	if !r.alone() || len(struck) > 1 {
		return r.Heal
	}
	m := struck[0]
	clustertest.Retry(r.t, m.String()+" loses its leader", func(context.Context) error {
		if m.Status(r.t).Leader != 0 {
			return errors.New("it knows one")
		}
		return nil
	})
	if m.Kind == r.programs[0] {
		defer r.load.History.Assume(history.Leaderless, m.Name)()
	}
	time.Sleep(r.election)
	return func() {
		m.Status(r.t) // by the end of this round trip it has noticed the last callers that left
		r.Heal()
	}
}

func (r *run) dropFrom(struck group) func() { return r.drop(struck, struck, r.Others(struck...)) }
func (r *run) dropTo(struck group) func()   { return r.drop(struck, r.Others(struck...), struck) }

func (r *run) drop(struck, senders, receivers group) func() {
	r.ExemptFromLiveness(struck...)
	for _, from := range senders {
		for _, to := range receivers {
			r.Cut(from, to)
		}
	}
	r.hold(r.election/2, 2*r.election)
	return r.Heal
}

// refuse causes a fast failover away from a living leader.
func (r *run) refuse(struck group) func() {
	r.Refuse(struck[0])
	return r.Heal
}

// forceSnapshot makes running members install one. Their watches must continue or, after a compaction, be cancelled.
func (r *run) forceSnapshot(struck group) func() {
	before := map[*clustertest.Member]int{}
	for _, m := range struck {
		before[m] = m.SnapshotsReceived(r.t)
	}
	r.Isolate(struck...)
	for _, m := range struck {
		r.awaitSilence(m)
	}
	r.AdvanceLog(r.t, entriesForSnapshot)
	if r.now.episode[0].aim == leaderSide {
		r.compact()
	}
	// etcd keeps its log for 30 s after sending a snapshot, so entries may do.
	if r.alone() && !r.Leader(r.t).Log().Contains("skip compaction since there is an inflight snapshot") {
		for _, m := range struck {
			r.afterwards(func() { m.WaitSnapshots(r.t, before[m]+1) })
		}
	}
	return r.Heal
}

// awaitSilence waits until the leader no longer keeps its log for a member. etcd 3.5 counts a silent one as active.
func (r *run) awaitSilence(m *clustertest.Member) {
	clustertest.Retry(r.t, "the leader loses "+m.String(), func(context.Context) error {
		leader, label := r.Leader(r.t), fmt.Sprintf(`Remote="%x"`, m.ID)
		if !isEtcd(leader) && leader.Metric(r.t, "etcd_network_active_peers", label) > 0 {
			time.Sleep(200 * time.Millisecond) // scrapes are expensive
			return errors.New("it is still an active peer")
		}
		return nil
	})
}
