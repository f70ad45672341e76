package clustersim

import (
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor"
)

// faultKinds is the number of cases in injectFault.
const faultKinds = 22

// injectFault starts one fault, half of the time at the leader. Faults end by themselves and may overlap.
func (w *world) injectFault() {
	p, duration := w.anyProcess(), w.upTo(4*w.cfg.Election)
	if w.oneIn(2) {
		p = w.leader()
	}
	if p.dead {
		return
	}
	switch w.drawFault() {
	case 0, 1:
		p.exit(w.oneIn(2), duration)
	case 2:
		p.crashIn = 1 + w.random.IntN(20)
	case 3:
		w.note("pause", p.member)
		p.paused = true
		w.clock.AfterFunc(duration, p.resume)
	case 4:
		w.note("disk stall", p.member)
		p.stalledUntil = w.now() + duration
	case 5, 6:
		w.note("partition", p.member)
		w.partition([]*member{p.member, w.anyProcess().member}[:1+w.random.IntN(2)], duration)
	case 7:
		w.cutOneWay(p, duration)
	case 8:
		w.strandLeaseHolder()
	case 9, 10:
		w.accuseLeader(w.cfg.Election + duration)
	case 11:
		w.spawn(nil, func() { w.transferLeadership(w.leader(), w.anyProcess()) })
	case 12:
		w.spawn(nil, func() {
			w.transferLeadership(p, w.anyProcess())
			w.spawn(p, p.stop)
		})
	case 13, 14:
		w.partition([]*member{p.member}, w.cfg.Election+duration)
		w.clock.AfterFunc(w.cfg.Election/2+duration, w.flood)
	case 15:
		w.note("power loss everywhere", p.member)
		for _, each := range w.processes() {
			each.exit(true, w.upTo(w.cfg.Election))
		}
	case 16:
		w.spawn(nil, func() { w.electOnStalledDisk(w.anyProcess(), duration) })
	case 17:
		w.note("slow network among other faults", p.member)
		w.roundTrip, w.slowNetworkUntil = w.upTo(roundTripMax), w.now()+2*duration
	case 18:
		// The WALs move on meanwhile, and may lose what the archive lacks.
		w.note("object store away", p.member)
		w.backup.awayUntil = w.now() + w.cfg.Election + duration
		w.flood()
	default:
		w.injectDiskFault(p, w.now()+2*duration)
	}
}

func (w *world) injectDiskFault(p *process, until time.Duration) {
	switch delay := w.upTo(2 * w.cfg.Election); w.random.IntN(3) {
	case 0:
		w.note("slow disk among other faults", p.member)
		p.slowDown(delay, until)
	case 1:
		w.note("all disks slow among other faults", p.member)
		for _, m := range w.members {
			m.slowDown(delay, until)
		}
	case 2:
		if !w.allowsException(fullDuringInstall, p.receiving) {
			w.note("full disk among other faults", p.member)
			p.fill(until)
		}
	}
}

// electOnStalledDisk lets a member campaign that cannot sync its new term, and then takes its power away.
func (w *world) electOnStalledDisk(p *process, downtime time.Duration) {
	p.stalledUntil = w.now() + w.cfg.Election
	if !p.serving || p.leads() {
		return
	}
	term := p.troupe.Raft.Status().Term
	w.spawn(nil, func() { w.transferLeadership(w.leader(), p) })
	w.sleep(w.cfg.Election / 2)
	if !p.dead && p.troupe.Raft.Status().Term > term {
		w.note("power loss before a term was synced", p.member)
		p.exit(true, downtime)
	}
}

// flood makes the leader trim its log, which it does every 100 entries, so that an absent member needs a snapshot.
// The entries revoke a lease that does not exist.
func (w *world) flood() {
	p := w.leader()
	w.spawn(p, func() {
		for i := 0; i < 110 && p.leads(); i++ {
			r := &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: -1}}
			_ = p.troupe.Raft.ProposeTo(r, actors.NewReply[*proto.Result]()) // a refusal only spares the member
		}
	})
}

func (w *world) cut(from, to *member, duration time.Duration) {
	l := w.link(from.ID, to.ID)
	l.cutUntil, l.refuses = max(l.cutUntil, w.now()+duration), w.oneIn(2)
}

func (w *world) partition(side []*member, duration time.Duration) {
	for _, a := range w.members {
		for _, b := range w.members {
			if slices.Contains(side, a) != slices.Contains(side, b) {
				w.cut(a, b, duration)
			}
		}
	}
}

func (w *world) cutOneWay(p *process, duration time.Duration) {
	w.note("one-way partition", p.member)
	outgoing := w.oneIn(2)
	for _, m := range w.someMembers() {
		if outgoing {
			w.cut(p.member, m, duration)
		} else {
			w.cut(m, p.member, duration)
		}
	}
}

func (w *world) someMembers() []*member {
	return slices.DeleteFunc(slices.Clone(w.members), func(*member) bool { return w.oneIn(3) })
}

// accuseLeader reports a living leader as down, as a rejecting firewall would. Its clients still reach it.
func (w *world) accuseLeader(duration time.Duration) {
	p := w.leader()
	if p.dead {
		return
	}
	if !w.oneIn(4) {
		w.partition([]*member{p.member}, duration)
	}
	if w.oneIn(3) {
		w.reportDown(p, "false report to some", w.someMembers())
	} else {
		w.reportDown(p, "false report to all", w.members)
	}
	term := w.highestTerm
	w.clock.AfterFunc(w.cfg.Election/2, func() {
		if w.highestTerm > term && p.leads() {
			w.note("living leader replaced", p.member)
		}
	})
}

// strandLeaseHolder is the worst case for a lease: the leader is cut off and replaced at once, while a holder that can
// reach nobody else goes on renewing there. The next fault waits, because each election extends all leases.
func (w *world) strandLeaseHolder() {
	p := w.leader()
	l := w.grant(p, 1)
	if l == nil || p.dead {
		return
	}
	w.note("lease holder stranded", p.member)
	w.partition([]*member{p.member}, 2*w.cfg.Election)
	w.reportDown(p, "false report to all", w.members)
	for end := w.now() + 2*w.cfg.Election; w.now() < end; w.sleep(w.cfg.Heartbeat / 2) {
		w.renewAt(p, l)
	}
}

func (w *world) transferLeadership(p, to *process) {
	if to != p && p.call("transfer", w.cfg.Election, func() bool {
		_, err := ask(p, func(response actors.Reply[struct{}]) error { return p.troupe.Raft.MoveLeaderTo(to.ID, response) })
		return err == nil
	}) {
		w.note("leadership transfer", to.member)
	}
}

// replaceMember is an operator who adds the spare member and removes a founder, in either order. It leaves
// to the leader what the spare's role makes automatic.
func (w *world) replaceMember() {
	spare, leaver := w.members[len(w.initialMembers)].Member, w.initialMembers[w.random.IntN(len(w.initialMembers))]
	spare.Name, spare.IsLearner = "", w.learner.Role != proto.LearnerManual || w.oneIn(2)
	standby := w.learner.Role == proto.LearnerStandby
	remove := func() {
		w.changeMembers(raftactor.RemoveMember, leaver, func(m *proto.Member) bool { return m == nil })
	}
	w.sleep(w.upTo(2 * w.cfg.Election))
	if !standby && w.oneIn(3) {
		remove()
	}
	w.changeMembers(raftactor.AddMember, spare, func(m *proto.Member) bool { return m != nil })
	switch {
	case standby && w.faulty:
		w.members[leaver.ID-1].process.exit(true, w.upTo(40*w.cfg.Election))
		return
	case w.learner.Role == proto.LearnerAuto:
		w.sleep(w.upTo(8 * w.cfg.Election))
	default:
		w.changeMembers(raftactor.PromoteMember, spare, func(m *proto.Member) bool { return m == nil || !m.IsLearner })
	}
	remove()
}

// changeMembers repeats a change until it has taken effect or the faults end.
func (w *world) changeMembers(verb raftactor.MemberVerb, m proto.Member, done func(*proto.Member) bool) {
	for w.faulty && !done(w.membership().Member(m.ID)) {
		p := w.anyProcess()
		if verb == raftactor.PromoteMember {
			p = w.leader()
		}
		if p.changeMember(verb, m) && w.mix.resizes {
			w.sleep(w.upTo(w.mix.changePause))
		} else {
			w.sleep(w.upTo(w.cfg.Election))
		}
	}
}

func (p *process) changeMember(verb raftactor.MemberVerb, m proto.Member) bool {
	return p.call("membership change", p.w.cfg.Election, func() bool {
		_, err := ask(p, func(a actors.Reply[*proto.Result]) error { return p.troupe.Raft.ChangeMembersTo(verb, m, a) })
		return err == nil
	})
}

// heal ends all faults. An fsync that is already stalled takes its time.
func (w *world) heal() {
	w.faulty, w.slowNetworkUntil = false, 0
	for _, p := range w.processes() {
		p.stalledUntil, p.slowUntil, p.walFullUntil, p.databaseFullUntil, p.throttledUntil = 0, 0, 0, 0, 0
		p.resume()
		w.start(p.member)
		for _, m := range w.members {
			l := w.link(p.ID, m.ID)
			l.cutUntil = min(l.cutUntil, w.now())
		}
	}
}
