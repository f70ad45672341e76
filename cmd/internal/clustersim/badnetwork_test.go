package clustersim

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// networkPlan is the fault of a run on a bad network. It strikes once the leader is where it belongs.
type networkPlan struct {
	name   string
	strike func(w *world, leader, follower *process)
	// slow makes round trips take at least 300 ms, and ranked makes priorities differ. Otherwise the seed decides.
	slow, ranked bool
	// watch is for how long the leader must then stay, if that is more than watchMin.
	watch time.Duration
}

const (
	// settleMax is the pause after a transfer, the observation of a better voter, and an election on a slow network.
	settleMax = 90 * time.Second
	// watchMin outlasts the observation of a voter with a higher priority, and watchPause also the pause.
	watchMin, watchPause = 12 * time.Second, 78 * time.Second
	// flapsLast has room for three transfers.
	flapsLast = 140 * time.Second
	forever   = time.Hour
	// keptTTL is in seconds.
	keptTTL = 5
)

var networkPlans = []networkPlan{
	{name: "slow network", slow: true, strike: func(*world, *process, *process) {}},
	{name: "cut link", strike: func(w *world, leader, follower *process) {
		w.cut(leader.member, follower.member, forever)
		w.cut(follower.member, leader.member, forever)
	}},
	{name: "one-way cut", strike: func(w *world, a, b *process) {
		if w.oneIn(2) {
			a, b = b, a
		}
		w.cut(a.member, b.member, forever)
	}},
	{name: "dead member", strike: func(w *world, leader, follower *process) {
		[]*process{leader, follower}[w.random.IntN(2)].exit(w.oneIn(2), forever)
	}},
	{name: "flapping link", strike: (*world).flapLink},
	{name: "flapping preferred member", ranked: true, strike: (*world).flapMember},
	{name: "operator moves the leader", ranked: true, strike: (*world).moveLeader},
	{name: "preferred member's disk fails", ranked: true, watch: watchPause, strike: (*world).breakLeaderDisk},
	{name: "cut link to a member without clients", strike: (*world).cutUnusedMember},
}

// networkRun is the state of a run on a bad network.
type networkRun struct {
	networkPlan
	// changes are the times at which a fault began or ended, or a leader was elected.
	changes []time.Duration
	// failures are judged at the end, when the changes around them are known.
	failures []failedRequest
	// transferredAt is when a leader last told a voter to take over, or 0.
	transferredAt time.Duration
	elections     int
	// flaps says that the best leader changes faster than placement follows.
	flaps bool
	// avoided is a member that no client calls, or nil.
	avoided *member
}

type failedRequest struct {
	what         string
	began, ended time.Duration
}

func (r *networkRun) elected(now time.Duration) {
	r.elections++
	r.changes = append(r.changes, now)
}

func (w *world) noteChange() { w.network.changes = append(w.network.changes, w.now()) }

// noteCampaign takes each message that is sent. While there is no leader, each round of an election counts as a change,
// because its votes may be split. A vote request that leaves a leader in place excuses no failure.
func (w *world) noteCampaign(m *raftpb.Message) {
	leads := func(p *process) bool { return !p.dead && p.raft.leads }
	if w.network != nil && m.GetType() == raftpb.MsgVote && !slices.ContainsFunc(w.processes(), leads) {
		w.noteChange()
	}
}

func (w *world) drawPriorities() {
	for i := range w.priorities {
		w.priorities[i] = w.random.IntN(4)
	}
}

// planNetworkRun keeps the default timeouts, for which roundTripMax holds.
func (w *world) planNetworkRun(plan networkPlan) {
	w.network, w.cfg.Election, w.cfg.PreVote = &networkRun{networkPlan: plan}, time.Second, true
	w.segmentBytes, w.cfg.SnapshotCount = 8<<10, 100
	if plan.ranked || w.oneIn(2) {
		w.drawPriorities()
	}
	if plan.ranked {
		w.priorities[w.random.IntN(3)] = 10
	}
	if limit := roundTripMax - 2*w.latency; plan.slow {
		w.roundTrip = limit - w.upTo(limit/3)
	} else if w.oneIn(2) {
		w.roundTrip = w.upTo(limit)
	}
}

// breakNetwork runs the plan under load.
func (w *world) breakNetwork() {
	r := w.network
	w.note(r.name, w.leader().member)
	if w.roundTrip > 300*time.Millisecond {
		w.count["round trips above 300 ms"]++
	}
	kept := w.grant(w.leader(), keptTTL)
	if kept == nil {
		w.fail(progress, "no lease was granted before the first fault%s", w.describe())
		return
	}
	w.faulty, w.slowNetworkUntil, kept.kept = true, forever, true
	w.spawn(nil, w.lockClient)
	w.spawn(nil, func() { w.renewThroughout(kept) })
	for _, m := range w.members[:len(w.initialMembers)] {
		w.spawn(nil, func() { w.useThroughout(m) })
	}
	w.awaitPlacement()
	w.sleep(w.upTo(3 * w.cfg.Election))
	leader := w.leader()
	followers := slices.DeleteFunc(w.processes(), func(p *process) bool { return p == leader })
	w.noteChange()
	r.strike(w, leader, followers[w.random.IntN(len(followers))])
	w.awaitPlacement()
	w.checkLeaderStays(max(r.watch, watchMin))
	w.checkRequests(kept)
	r.flaps = true
	w.strandLeaseHolder()
	w.sleep(4 * w.cfg.Election) // until its lease has ended
}

// flap breaks something again and again, for times that are shorter and longer than placement observes.
func (w *world) flap(breakFor func(time.Duration)) {
	w.network.flaps = true
	for end := w.now() + flapsLast; w.now() < end; w.sleep(w.upTo(25 * time.Second)) {
		down := w.upTo(12 * time.Second)
		w.noteChange()
		breakFor(down)
		w.sleep(down)
		w.noteChange()
	}
}

func (w *world) flapLink(leader, follower *process) {
	w.flap(func(down time.Duration) {
		w.cut(leader.member, follower.member, down)
		w.cut(follower.member, leader.member, down)
	})
}

func (w *world) avoids(p *process) bool { return w.network != nil && w.network.avoided == p.member }

// cutUnusedMember keeps the leader busy and cuts it from a member without clients. The leader must stay until that
// member gets clients again, and then go without waiting for its own load to end.
func (w *world) cutUnusedMember(leader, follower *process) {
	r := w.network
	r.avoided = follower.member
	w.spawn(nil, func() {
		for ; w.faulty && leader.leads(); w.sleep(w.cfg.Heartbeat) {
			leader.troupe.Serving.Clients.Call() // a serializable read
		}
	})
	w.sleep(watchPause) // or the pause after an earlier transfer would explain that the leader stays
	w.noteChange()
	w.cut(leader.member, follower.member, forever)
	w.cut(follower.member, leader.member, forever)
	w.checkLeaderStays(watchMin)
	if checked := leader.troupe.Raft.Placement(); !w.bestLeader(leader) && checked.Blocker != proto.BlockerClients {
		w.fail(leaderPlaced, "%s: %s judges %+v", r.name, leader.Name, checked)
	}
	r.avoided = nil
}

// moveLeader waits for the outcome of a transfer that has timed out, since its successor can still begin an election.
func (w *world) moveLeader(leader, follower *process) {
	if w.transferLeadership(leader, follower); leader.leads() {
		w.sleep(2 * w.cfg.Election)
	}
}

func (w *world) flapMember(leader, _ *process) {
	w.flap(func(down time.Duration) { leader.member.process.exit(w.oneIn(2), down) })
}

func (w *world) breakLeaderDisk(leader, _ *process) {
	if leader.fault = full; w.oneIn(2) {
		leader.fill(forever)
		return
	}
	leader.fault = slow
	leader.slowDown(5*w.cfg.Election, forever)
}

// useThroughout writes and reads through one member.
func (w *world) useThroughout(m *member) {
	for ; w.faulty; w.sleep(w.upTo(2 * w.cfg.Election)) {
		p, leader := m.process, w.leader()
		unable := !p.serving || w.avoids(p) || p.fault != healthy || w.isCut(p.ID, leader.ID) || w.isCut(leader.ID, p.ID)
		kind, began, ok := "write", w.now(), false
		if w.oneIn(3) {
			kind, ok = "read", w.readRegisters(p, "root")
		} else {
			ok = w.writeRegisters(p, "root", w.newPut())
		}
		if !ok && !w.allowsException(cannotServe, unable || p.fault != healthy) {
			w.network.failures = append(w.network.failures, failedRequest{kind + " through " + p.Name, began, w.now()})
		}
	}
}

// renewThroughout renews at the leader every third of the TTL, and retries a failure sooner.
func (w *world) renewThroughout(l *lease) {
	for w.faulty {
		p, began := w.leader(), w.now()
		if p.call("renewal", 2*w.cfg.Election, func() bool { return p.renew(l) }) {
			w.sleep(keptTTL * time.Second / 3)
			continue
		}
		if p.serving {
			w.network.failures = append(w.network.failures, failedRequest{"renewal at " + p.Name, began, w.now()})
		}
		w.sleep(w.cfg.Heartbeat)
	}
}

// checkRequests excuses a failure only near a change. checkLeaderStays ensures that there is a time without changes.
func (w *world) checkRequests(kept *lease) {
	r, margin := w.network, 3*w.cfg.Election
	run := fmt.Sprintf("%s, round trips of %v", r.name, w.roundTrip)
	for _, f := range r.failures {
		near := func(at time.Duration) bool { return f.began-margin <= at && at <= f.ended+margin }
		if !w.allowsException(nearChange, slices.ContainsFunc(r.changes, near)) {
			w.fail(progress, "%s: a %s failed from %v to %v", run, f.what, f.began, f.ended)
		}
	}
	if kept.ended != 0 {
		w.fail(progress, "%s: a lease that was being renewed ended at %v", run, kept.ended)
	}
}
