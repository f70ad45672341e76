//go:build long

package faults

import (
	"os"
	"slices"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// remove takes a dead or running member out of the cluster, which gets a new one after the episode.
func (r *run) remove(struck group) func() {
	r.retire(struck[0])
	r.afterwards(func() {
		promote := r.add(struck[0].Kind)
		r.awaitMembers()
		promote()
	})
	return nothing
}

// addSuccessor lets a new member join. The old one goes after the episode.
func (r *run) addSuccessor(struck group) func() {
	r.afterwards(r.add(struck[0].Kind))
	r.now.retiring = struck[0]
	return nothing
}

func (r *run) retire(m *clustertest.Member) {
	if r.oneIn(2) {
		m.Kill(r.t)
	}
	r.Remove(r.t, m)
	r.forbidDamageReports(m)
	must(r.t, os.RemoveAll(m.Dir)) // a long run would fill the disk with preallocated WALs
}

// add launches a new voter or learner. It may exit if no peer answers, as etcd does.
func (r *run) add(program harness.Kind) (promote func()) {
	m := r.NewMember(r.t, program)
	r.Announce(r.t, m, r.oneIn(2))
	r.launch(m)
	r.now.struck = append(r.now.struck, m)
	r.now.mayExit = append(r.now.mayExit, m)
	r.now.added = true
	return func() { r.Promote(r.t, m) }
}

// extendLists restarts the oldest troupe, which is in every list, with a list of all members. The manual asks for that,
// since no member joins once the founders would cease to be a majority.
func (r *run) extendLists() {
	i := slices.IndexFunc(r.Members, func(m *clustertest.Member) bool { return !isEtcd(m) })
	if i < 0 {
		return
	}
	r.note("restart with a list of all members: %v", r.Members[i])
	launch := r.stop(group{r.Members[i]})
	launch()
	r.awaitMembers()
}

func (r *run) runLastRelease(struck group) func() { return r.runProgram(struck, harness.LastRelease) }
func (r *run) runEtcd(struck group) func()        { return r.runProgram(struck, harness.Etcd) }

// runProgram runs another program on a member's data. If that is the first fault, the member may get the lead.
func (r *run) runProgram(struck group, program harness.Kind) func() {
	m := struck[0]
	change := func(to harness.Kind) {
		launch := pick(r.random, r.kill, r.stop)(struck)
		m.UseKind(r.t, to)
		launch()
	}
	change(program)
	m.WaitReady(r.t)
	if r.now.begun == 0 && r.oneIn(2) {
		r.MoveLeader(r.t, m)
	}
	return func() { change(harness.Troupe) }
}

// exchange kills two members with different programs, and starts each program on the other's data.
func (r *run) exchange(struck group) func() {
	a := struck[0]
	b := r.Members[slices.IndexFunc(r.Members, func(m *clustertest.Member) bool { return m.Kind != a.Kind })]
	launch := r.kill(group{a, b})
	program := a.Kind
	a.UseKind(r.t, b.Kind)
	b.UseKind(r.t, program)
	return launch
}
