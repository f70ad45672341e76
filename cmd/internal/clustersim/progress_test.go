package clustersim

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// diskFault is what is wrong with one member's disk.
type diskFault string

const (
	healthy diskFault = ""
	slow    diskFault = "slow"
	hung    diskFault = "hung"
	full    diskFault = "full"
)

// diskPlan is the faults of a run in which only disks fail. follower strikes one follower, and rest the other ones.
type diskPlan struct {
	name                   string
	leader, follower, rest diskFault
	// extreme makes a slow sync as long as the request timeout allows.
	extreme bool
}

var diskPlans = []diskPlan{
	{name: "all disks slow"},
	{name: "all disks very slow", extreme: true},
	{name: "leader slow", leader: slow},
	{name: "leader very slow", leader: slow, extreme: true},
	{name: "follower slow", follower: slow},
	{name: "leader hung", leader: hung},
	{name: "follower hung", follower: hung},
	{name: "leader full", leader: full},
	{name: "follower full", follower: full},
	{name: "leader full, follower hung", leader: full, follower: hung},
	{name: "leader full, follower full", leader: full, follower: full},
	{name: "leader full, follower slow", leader: full, follower: slow},
	{name: "leader full, followers slow", leader: full, follower: slow, rest: slow},
	{name: "leader slow, follower full", leader: slow, follower: full},
	{name: "leader hung, follower full", leader: hung, follower: full},
	{name: "all disks full", leader: full, follower: full, rest: full},
}

const (
	// diskFaultsLast is long enough for requests to time out, and for a full WAL to use up its segment.
	diskFaultsLast = 18 * time.Second
	// noticeElections is the time, in election timeouts, in which a leader must learn that a disk is full or hung.
	noticeElections = 3
)

// diskRun is the state of a run in which only disks fail. Such a run must make progress during its faults.
type diskRun struct {
	diskPlan
	// common delays the syncs of all members, and worst those of a slow one.
	common, worst time.Duration
	// syncs is the most that one append waits for.
	syncs     int
	elections int
	// successor is the member that was last told to take over, at toldAt.
	successor *member
	toldAt    time.Duration
	// After a full leader has been elected again, it pauses until retryAt. Each time, that pause doubles.
	retryAt, retryPause time.Duration
}

func (w *world) requestTimeout() time.Duration { return 5*time.Second + 2*w.cfg.Election }

// planDiskRun draws sync times that fit the request timeout. A request waits for the running append and for its own.
// Each is one sync in a long WAL, and up to eight where segments are cut and snapshots saved all the time.
func (w *world) planDiskRun(plan diskPlan) {
	r := &diskRun{diskPlan: plan, worst: w.requestTimeout() / 16, syncs: 8}
	w.disks, w.segmentBytes = r, 8<<10
	if plan.extreme || plan.leader != full && plan.follower != full && w.oneIn(2) {
		w.segmentBytes, w.cfg.SnapshotCount, r.worst, r.syncs = 1<<20, 10_000, w.requestTimeout()*2/5, 1
	} else {
		w.countException(syncsShortened)
	}
	if !plan.extreme {
		r.worst -= w.upTo(r.worst / 2)
	}
	switch {
	case plan.leader == healthy && plan.follower == healthy:
		r.common = r.worst
	case w.oneIn(3):
		r.common = r.worst / 5 // a request may also wait for a hand-over and its election
	}
}

// breakDisks runs the plan under load.
func (w *world) breakDisks() {
	r, leader := w.disks, w.leader()
	w.note(r.name, leader.member)
	r.elections, w.faulty = 0, true
	end := w.now() + diskFaultsLast
	w.spawn(nil, w.lockClient)
	w.spawn(nil, w.administrator)
	kept := w.grant(leader, 2+w.random.Int64N(3))
	if kept == nil {
		w.fail(progress, "no lease was granted before the first fault%s", w.describe())
		return
	}
	w.spawn(nil, func() { w.keepAlive(kept) })
	followers := slices.DeleteFunc(w.processes(), func(p *process) bool { return p == leader })
	follower := followers[w.random.IntN(len(followers))]
	for _, p := range w.processes() {
		switch p.fault = r.rest; p {
		case leader:
			p.fault = r.leader
		case follower:
			p.fault = r.follower
		}
		p.slowDown(r.common, end)
		w.clock.AfterFunc(w.upTo(4*w.cfg.Election), func() { p.breakDisk(end) })
		w.spawn(nil, func() { w.probe(p) })
	}
	w.sleep(end - w.now())
	w.checkSettled(kept)
}

func (p *process) breakDisk(until time.Duration) {
	switch p.fault {
	case slow:
		p.slowDown(p.w.disks.worst, until)
	case hung:
		p.stalledUntil = until
	case full:
		p.fill(until)
	case healthy:
	}
}

func (m *member) works() bool { return m.fault == healthy || m.fault == slow }

func (w *world) majorityWorks() bool {
	broken := slices.DeleteFunc(w.processes(), func(p *process) bool { return p.works() })
	return 2*len(broken) < len(w.initialMembers)
}

// probe writes and reads through one member. With a working majority, a working member fails no request.
func (w *world) probe(p *process) {
	for ; w.faulty; w.sleep(w.upTo(w.cfg.Election / 2)) {
		kind, began, ok := "write", w.now(), false
		if w.oneIn(4) {
			kind, ok = "read", w.readRegisters(p, "root")
		} else {
			ok = w.writeRegisters(p, "root", w.newPut())
		}
		switch {
		case !p.works():
			w.allowsException(cannotServe, !ok)
		case !w.majorityWorks():
			w.allowsException(noMajority, !ok)
		case !ok && !w.allowsException(successorHangs, kind == "write" && began < w.disks.retryAt):
			w.fail(progress, "%s: a %s through %s failed after %v%s", w.disks.name, kind, p.Name, w.now()-began,
				w.describe())
		case w.now()-began > 2*w.cfg.Election:
			w.count["request outlasted two election timeouts"]++
		}
	}
}

// keepAlive renews a lease at the leader every third of the least TTL, and retries a failure sooner.
func (w *world) keepAlive(l *lease) {
	l.kept = true
	for w.faulty {
		if p := w.leader(); p.call("renewal", w.cfg.Election, func() bool { return p.renew(l) }) {
			w.sleep(2 * time.Second / 3)
		} else {
			w.sleep(w.cfg.Heartbeat)
		}
	}
}

// checkHandOver judges an election during disk faults. A leader goes only because of its own disk, and not in favour
// of one that is known to be full or hung.
func (w *world) checkHandOver(from, to *member) {
	r := w.disks
	r.elections++
	w.note("hand-over from a "+string(from.fault)+" disk", from)
	faults := len(slices.DeleteFunc(w.processes(), func(p *process) bool { return p.fault == healthy }))
	switch {
	case from.fault == healthy:
		w.fail(leadershipSettles, "%s: %s lost leadership, and its disk is no worse than the others", r.name, from.Name)
	case from.fault == slow && time.Duration(r.syncs)*(r.worst+w.syncTime) < 2*w.cfg.Election-2*w.cfg.Heartbeat:
		w.fail(leadershipSettles, "%s: %s lost leadership with syncs of only %v", r.name, from.Name, r.worst)
	case to.brokenAt != 0 && w.now() > to.brokenAt+noticeElections*w.cfg.Election &&
		!w.allowsException(successorHangs, w.successorHung(from, to)):
		w.fail(leadershipSettles, "%s: %s was elected, %s since %v", r.name, to.Name, to.fault, to.brokenAt)
	case r.elections > faults+1:
		w.fail(leadershipSettles, "%s: %d elections for %d bad disks", r.name, r.elections, faults)
	}
	if from == to && to.fault == full {
		r.retryPause = max(2*r.retryPause, w.requestTimeout())
		r.retryAt = w.now() + r.retryPause
	}
}

// successorHung reports whether a leader is elected again because its successor's disk hung before it had won, or is so
// slow that its vote can take an election timeout. The election is then open to all, and checkSettled still demands
// that the leader hands over again.
func (w *world) successorHung(from, to *member) bool {
	r := w.disks
	if from != to || r.successor == nil {
		return false
	}
	if r.successor.fault == slow {
		return time.Duration(r.syncs)*r.worst >= w.cfg.Election
	}
	return r.successor.fault == hung && r.successor.brokenAt != 0
}

// handsOverSlowly reports whether a successor whose vote can take an election timeout was told to take over within the
// last request timeout. The old leader's campaign can then depose the successor just after it has won.
func (w *world) handsOverSlowly() bool {
	r := w.disks
	return r.successor != nil && r.successor.fault == slow && time.Duration(r.syncs)*r.worst >= w.cfg.Election &&
		w.now() < r.toldAt+w.requestTimeout()
}

// noteSuccessor takes each message that is sent.
func (w *world) noteSuccessor(to *process, m *raftpb.Message) {
	if w.disks != nil && m.GetType() == raftpb.MsgTimeoutNow {
		w.disks.successor, w.disks.toldAt = to.member, w.now()
	}
}

// checkSettled runs at the end of the faults.
func (w *world) checkSettled(kept *lease) {
	p := w.leader()
	// A leader whose disk has just broken has the request timeout to hand over, during which nobody may lead.
	overdue := p.brokenAt != 0 && w.now() > p.brokenAt+w.requestTimeout() &&
		!w.allowsException(successorHangs, w.now() < w.disks.retryAt)
	if w.majorityWorks() && (p.brokenAt == 0 && !p.leads() || overdue) &&
		!w.allowsException(slowHandOver, w.handsOverSlowly()) {
		w.fail(leadershipSettles, "%s: no working member leads%s", w.disks.name, w.describe())
	}
	// Renewals write nothing, so full disks do not stop them.
	hangs := w.disks.leader == hung || w.disks.follower == hung
	if kept.ended != 0 && !w.allowsException(noMajority, hangs && !w.majorityWorks()) {
		w.fail(progress, "%s: a lease that was being renewed ended at %v", w.disks.name, kept.ended)
	}
}
