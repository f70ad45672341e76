//go:build long

package doublefaults

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// round is one cluster and its faults.
type round struct {
	plan
	*clustertest.Cluster
	t    *testing.T
	load *clustertest.Workload

	damaged       *clustertest.Member
	faulty, sound []*clustertest.Member
	// isDamaged, faultLasts and crashed say what has happened so far.
	isDamaged, faultLasts, crashed bool
	// shared is a revision that every member had applied before the first fault.
	shared int64
	// servedIn is the term in which the cluster has served beside both faults.
	servedIn uint64
}

func newRound(t *testing.T, p plan) *round {
	c := clustertest.Start(t, clustertest.Options{Kinds: clustertest.Of(p.size, harness.Troupe), Args: p.serverArgs(),
		Partitions: p.fault == behind, SlowDisks: p.fault == slow})
	members := slices.Clone(c.Members)
	rand.New(rand.NewPCG(p.seed, 1)).Shuffle(p.size, func(i, j int) { members[i], members[j] = members[j], members[i] })
	r := &round{plan: p, Cluster: c, t: t, damaged: members[0], faulty: members[1:][:p.faulty],
		sound: members[1+p.faulty:]}
	t.Logf("damaged %v, faulty %v, sound %v", r.damaged, r.faulty, r.sound)
	r.plantMarker()
	leaders := map[role]*clustertest.Member{damagedRole: r.damaged, faultyRole: r.faulty[0], soundRole: r.sound[0]}
	c.MoveLeader(t, leaders[p.leader])
	r.load = c.StartWorkload(t, p.seed)
	r.load.Progress(t, 3)
	r.shared = c.Converge(t).Revision
	return r
}

func (r *round) play() outcome {
	actions := map[step]func(){injectFault: r.injectFault, injectDamage: r.injectDamage, writeGap: r.writeGap}
	for _, s := range r.steps {
		r.note(string(s))
		actions[s]()
	}
	r.demandService(r.sound[0])
	missed := r.load.History.Revision()
	r.servedIn = r.sound[0].Status(r.t).RaftTerm
	r.note(string(r.ending))
	r.injectEnding()
	r.endFault()
	if !r.demandService(r.soundRunning()[0]) {
		r.note("the rule's condition does not hold")
		return r.followAdvice()
	}
	result := servedWithIt
	if len(r.soundRunning()) >= r.majority() {
		r.awaitDeparture(missed)
		result = servedWithoutIt
	}
	if r.fault == down {
		for _, m := range r.faulty {
			m.WaitReady(r.t)
		}
	}
	r.load.Check(r.t)
	if result == servedWithIt && !r.damaged.Running() {
		r.t.Fatalf("the damaged member has left, although the quorum needs it:\n%s", r.damaged.Log().Ending())
	}
	return result
}

func (r *round) note(event string) { r.t.Logf("%.3f s: %s", r.load.History.Elapsed().Seconds(), event) }

// soundRunning returns the members with a sound database that run and are not cut off.
func (r *round) soundRunning() []*clustertest.Member {
	return slices.DeleteFunc(slices.Clone(r.Members), func(m *clustertest.Member) bool {
		cutOff := r.faultLasts && r.fault == behind && slices.Contains(r.faulty, m)
		return !m.Running() || cutOff || m == r.damaged && r.isDamaged
	})
}

// demand repeats a call until it succeeds, for as long as the rule's condition holds. It reports whether it succeeded.
func (r *round) demand(what string, call func(context.Context) error) (succeeded bool) {
	clustertest.Retry(r.t, what, func(ctx context.Context) error {
		r.Live(r.t) // fails if a sound member has exited
		holds, err := r.conditionHolds(ctx)
		if err != nil || !holds {
			return err
		}
		err = call(ctx)
		succeeded = err == nil
		return err
	})
	return succeeded
}

// demandService is demand for a write and a linearizable read.
func (r *round) demandService(m *clustertest.Member) bool {
	api, key := m.Recorded(r.load.History, "operator"), []byte(clustertest.WorkloadPrefix+"served")
	return r.demand(m.Name+" serves, as the rule demands", func(ctx context.Context) error {
		value := []byte(r.load.History.Elapsed().String())
		if _, err := api.Put(ctx, &pb.PutRequest{Key: key, Value: value}); err != nil {
			return err
		}
		_, err := api.Range(ctx, &pb.RangeRequest{Key: key})
		return err
	})
}

// awaitDeparture requires that the damaged member leaves once the others can commit without it, and not before one of
// those that it has stood in for holds the revision that they had missed.
func (r *round) awaitDeparture(missed int64) {
	clustertest.Retry(r.t, "the damaged member leaves", func(context.Context) error {
		if r.damaged.Running() {
			return errors.New("it still runs")
		}
		return nil
	})
	if !r.mustStay() || r.crashed {
		return
	}
	// An index is never below the revision that it has made.
	caughtUp := func(m *clustertest.Member) bool { return int64(m.Metric(r.t, walLastIndex)) >= missed }
	if !slices.ContainsFunc(r.faulty, caughtUp) {
		r.t.Fatalf("the damaged member has left before any of %v had caught up with revision %d", r.faulty, missed)
	}
}
