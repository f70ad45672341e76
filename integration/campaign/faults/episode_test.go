//go:build long

package faults

import (
	"fmt"
	"slices"
	"time"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// underWay is the state of the present episode.
type underWay struct {
	episode episode
	// begun counts its faults that are in effect.
	begun int
	// began is when the cluster was last calm.
	began time.Time
	// struck are closed to a second fault. mayExit are restarted if they do.
	struck, mayExit group
	// marker begins the value that a fault may damage.
	marker []byte
	// afterwards runs when the faults have ended and all members are ready.
	afterwards []func()
	// retiring is removed after that.
	retiring *clustertest.Member
	// added is set once a member has been added by hand.
	added bool
}

func (r *run) alone() bool            { return len(r.now.episode) == 1 }
func (r *run) afterwards(step func()) { r.now.afterwards = append(r.now.afterwards, step) }

// play runs an episode, and leaves the cluster healthy.
func (r *run) play(e episode) {
	r.now = underWay{episode: e}
	if r.oneIn(3) {
		r.compact()
	}
	for _, f := range e {
		if f.prepare != nil {
			f.prepare(r)
		}
	}
	checkLease := r.keepLease()
	r.now.began = time.Now()
	var ends []func()
	for _, f := range e {
		ends = append(ends, r.begin(f))
		r.now.begun++
	}
	r.demandService()
	r.note("the faults end")
	for _, i := range r.random.Perm(len(ends)) {
		ends[i]()
	}
	r.awaitMembers()
	r.longest = max(r.longest, time.Since(r.now.began))
	for _, step := range r.now.afterwards {
		step()
	}
	if r.now.retiring != nil {
		r.retire(r.now.retiring)
	}
	if r.now.added && r.healsItself() {
		r.extendLists()
	}
	r.load.Progress(r.t, 3)
	checkLease()
	r.Converge(r.t)
	if e.has(etcdMembers) {
		r.renewWorkload()
	}
}

func (r *run) begin(f fault) (end func()) {
	struck := r.choose(f.aim)
	if !f.has(shared) {
		r.now.struck = append(r.now.struck, struck...)
	}
	if f.has(failsNoWrite) && f.aim == theLeader && r.alone() && !exceptionsUsed.If(hiddenBySnapshot, r.shortLog) {
		r.afterwards(r.writeAndWait(r.Others(struck...)))
	}
	r.note("%s: %v", f, struck)
	return f.begin(r, struck)
}

func nothing() {}

func (r *run) choose(a aim) group {
	free := r.Others(r.now.struck...)
	r.random.Shuffle(len(free), func(i, j int) { free[i], free[j] = free[j], free[i] })
	switch a {
	case everyone:
		return free
	case aMember:
		return free[:1]
	case theLeader, leaderSide:
		r.putLeaderFirst(free, 3*r.election)
	case aFollower, followers:
		r.putLeaderFirst(free, 0)
		slices.Reverse(free)
	}
	if slices.Contains(minority, a) {
		return free[:min(len(free), len(r.programs)/2)]
	}
	return free[:1]
}

// putLeaderFirst waits only so long for an election, because the member of the first fault may keep the lead.
func (r *run) putLeaderFirst(members group, wait time.Duration) {
	leads := func(m *clustertest.Member) bool { return m.Status(r.t).Leader == m.ID }
	for end := time.Now().Add(wait); ; time.Sleep(r.election / 10) {
		if i := slices.IndexFunc(members, leads); i >= 0 {
			members[0], members[i] = members[i], members[0]
			return
		}
		if time.Now().After(end) {
			return
		}
	}
}

// demandService requires progress from the members that the faults have left, if those are a majority.
func (r *run) demandService() {
	live := r.Live(r.t)
	e := r.now.episode
	// slowDisk has counted etcdOnSlowDisk.
	if exceptionsUsed.If(noMajority, len(live) <= len(r.Members)/2) || e.has(slowDisks) && e.has(etcdMembers) {
		r.hold(0, 3*r.election)
		return
	}
	r.load.Progress(r.t, 5, live...)
	if e.has(slowDisks) || e.has(fullDisks) {
		r.settle(live)
	}
	if r.alone() && !e.has(damages) && !e.has(lostVolumes) && !e.has(memberships) { // whose members return unaided
		clustertest.LeaderAmong(r.t, live...)
	}
}

// awaitMembers restarts those that may exit, as systemd would, until all are ready.
func (r *run) awaitMembers() {
	r.Heal()
	supervisor := clustertest.Supervisor[*clustertest.Member]{
		Members: r.Members, Faulty: r.now.mayExit, RestartPause: r.election / 2,
		Launch: func(m *clustertest.Member) { r.launch(m) },
	}
	must(r.t, supervisor.Await(func() error {
		for _, m := range r.Members {
			if !m.Running() || !m.Log().Contains(harness.ReadyMessage) || m.FoundDamage() {
				return fmt.Errorf("%s is not ready", m)
			}
		}
		return nil
	}))
	r.Start(r.t)
}
