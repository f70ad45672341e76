package clustersim

import (
	"slices"
	"time"

	lifecycle "troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	quorumServes invariant = "a majority with sound WALs serves, if they can bring a sound database up to date"
	leavesLast   invariant = "a damaged member leaves only when the others have caught up"

	// leaveDelayMax bounds the age of what a damaged member knows when it leaves: its pause, a late job, its questions.
	leaveDelayMax = 3 * time.Second
)

// checkWithdrawal runs after every turn.
func (p *process) checkWithdrawal() {
	w, state, commit := p.w, p.troupe.Member.State(), p.troupe.Raft.Status().Commit
	p.reached = max(p.reached, p.troupe.Store.State().Applied)
	if state == lifecycle.Damaged || state == lifecycle.Detached {
		p.serving = false // the gateway sends its clients away
	}
	if state == lifecycle.Detached && p.life != state {
		w.clock.AfterFunc(2*w.cfg.Election, func() { p.outOfRaft = true })
	}
	if p.damage == nil {
		return
	}
	p.reached = max(p.reached, commit)
	if n := len(p.commits); n == 0 || p.commits[n-1].index != commit {
		p.commits = append(p.commits, commitAt{w.now(), commit})
	}
	if p.life == lifecycle.Damaged && state != p.life && !p.signalled && !p.retired {
		p.checkLeaving()
	}
}

// checkLeaving requires that a majority of the others has what the member had committed a moment ago.
func (p *process) checkLeaving() {
	w, owed := p.w, p.commits[0].index
	w.note("damaged member leaves", p.member)
	for _, c := range p.commits {
		if c.at < w.now()-leaveDelayMax && p.resumedAt < w.now()-leaveDelayMax {
			owed = c.index
		}
	}
	caughtUp := func(members *proto.Membership) bool {
		return w.isMajority(members, func(m *member) bool { return m != p.member && m.reached >= owed })
	}
	if !slices.ContainsFunc(w.configurations[max(0, len(w.configurations)-2):], caughtUp) {
		w.fail(leavesLast, "%s leaves, and no majority has index %d%s", p.Name, owed, w.describe())
	}
}

func (w *world) isMajority(members *proto.Membership, counts func(*member) bool) bool {
	margin := 0
	for _, m := range members.Members {
		switch {
		case m.IsLearner:
		case counts(w.members[m.ID-1]):
			margin++
		default:
			margin--
		}
	}
	return margin > 0
}

// requireQuorumRule runs while all faults have ended, except lost machines and damage.
func (w *world) requireQuorumRule() {
	for deadline := w.now() + time.Minute; ; w.sleep(w.cfg.Election) {
		w.require("the other members run", func() bool {
			return !slices.ContainsFunc(w.processes(), func(p *process) bool { return !p.staysDown() && !p.inRaft() })
		})
		switch {
		case !w.ruleApplies():
			w.count["no quorum is promised"]++
			w.sleep(4 * w.cfg.Election) // it must do no harm either
			return
		case w.servesEverywhere():
			if len(w.damagedVoters()) > 0 {
				w.count["served with a damaged voter"]++
			}
			return
		case w.now() > deadline:
			w.fail(quorumServes, "nothing is served for a minute%s", w.describe())
			w.suspend()
		}
	}
}

func (p *process) inRaft() bool {
	return p.listens() && !p.stopping && !p.signalled && p.life != lifecycle.Detached
}

// runningVoters returns those that take part in raft.
func (w *world) runningVoters() []*process {
	return slices.DeleteFunc(w.processes(), func(p *process) bool {
		m := w.membership().Member(p.ID)
		return m == nil || m.IsLearner || !p.inRaft()
	})
}

func (w *world) damagedVoters() []*process {
	return slices.DeleteFunc(w.runningVoters(), func(p *process) bool { return p.damage == nil })
}

// ruleApplies judges by the disks whether the cluster must serve.
func (w *world) ruleApplies() bool {
	running := w.runningVoters()
	runs := func(m *member) bool { return slices.Contains(running, m.process) }
	// A candidate counts by the last membership that it knows to be committed, as in etcd.
	lacksVotes := func(p *process) bool { return p.lastIndex() >= w.head().index && !w.isMajority(p.members, runs) }
	return w.isMajority(w.membership(), runs) && !slices.ContainsFunc(running, lacksVotes) &&
		slices.ContainsFunc(running, func(p *process) bool { return p.damage == nil && w.canBringUp(p, running) })
}

// lastIndex returns the end of the member's WAL, or 0.
func (p *process) lastIndex() proto.Index {
	log, err := raftactor.InspectLog(unlocked{p.disk}, walDir, 0)
	if err != nil {
		return 0
	}
	return log.After + proto.Index(len(log.Entries))
}

// canBringUp reports whether the WALs together lead from a member's database to the end of the agreed log. A
// member that has no entry yet needs a snapshot, because a log does not show whether it began with a restored database.
func (w *world) canBringUp(p *process, running []*process) bool {
	reach := p.troupe.Store.State().Applied
	if log, err := raftactor.InspectLog(unlocked{p.disk}, walDir, 0); err == nil {
		reach = max(reach, proto.Index(log.HardState.GetCommit())) // what it is about to apply
	}
	for before := proto.Index(0); reach > before && reach < w.head().index; {
		before = reach
		for _, donor := range running {
			reach = donor.walReach(reach)
		}
	}
	return reach >= w.head().index
}

// walReach returns how far the member's WAL continues the agreed log from an index. It must hold that entry too, or a
// snapshot record of it, because an append names the term before its entries.
func (p *process) walReach(from proto.Index) proto.Index {
	log, err := raftactor.InspectLog(unlocked{p.disk}, walDir, 0)
	if err != nil || p.segmentDamaged && from < log.Start.Index {
		return from
	}
	after := from - 1
	if log.Start.Index == from {
		after = from
	}
	held, err := raftactor.SalvageLog(unlocked{p.disk}, walDir, after)
	if err != nil {
		return from
	}
	for _, e := range held.Entries {
		index := proto.Index(e.GetIndex())
		if index > p.w.head().index || p.w.log[index].term != proto.Term(e.GetTerm()) {
			break
		}
		from = index
	}
	return from
}

// servesEverywhere reports whether every sound voter writes and reads, and a lease can be renewed.
func (w *world) servesEverywhere() bool {
	for _, p := range w.runningVoters() {
		if p.damage == nil && (!w.writeRegisters(p, "root", w.newPut()) || !w.readRegisters(p, "root")) {
			return false
		}
	}
	l := w.grant(w.leader(), 1)
	return l != nil && w.renewAt(w.leader(), l)
}

// requireRelief lets the operator bring back what was lost, and put each damaged database right once its member has
// left. Where the cluster can do without such a member, it must leave by itself.
func (w *world) requireRelief() {
	for _, m := range w.members {
		m.lost, m.damagedForGood = false, false
	}
	w.heal()
	w.requireQuorumRule()
	if w.ruleApplies() {
		w.require("the damaged members leave", func() bool {
			return len(w.damagedVoters()) == 0 || len(raftactor.ConfStateOf(w.membership()).GetVoters()) < 3
		})
	}
	for _, p := range w.processes() {
		if p.damage != nil {
			w.spawn(p, p.stop)
		}
	}
}
