package clustersim

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"
	gproto "google.golang.org/protobuf/proto"

	"troupe/proto"
	"troupe/raftactor"
)

const (
	// noWriteFails is checked in calm failover runs.
	noWriteFails invariant = "the leader's failure fails no write to a member that stays up"

	joinedTerms mutation = "waiting proposal joined to one of a later term"
	markIgnored mutation = "mark in a field that older versions ignore"

	failuresPerRun = 3
)

var failoverSuite = suite{simulate: simulateFailover, seeds: 90, coverage: []string{
	"leader killed", "leader loses power", "leader paused", "leader cut off", "leader hands over", "leader stopped",
	"follower misses a term", "member added", "member removed", "snapshot installed", "message duplicated",
	"write forwarded again in a later term", "write hidden by a snapshot", "write lost by an older version",
	"proposal returned late", "proposal reaches the next process", "proposal repeated to the next process",
	"marked proposal reaches an older version", "caller leaves a write in raft's mailbox",
	"caller leaves a write that its member holds", "abandoned write left out by the transport", "leader stutters",
}}

func TestFailovers(t *testing.T) { failoverSuite.run(t) }

// failoverRun is a short run in which the leader fails again and again under writes.
type failoverRun struct {
	// calm runs have one failure at a time, and a network that loses nothing else.
	calm bool
	// mixed runs start each process as this version or an older one, at random.
	mixed bool
	// oldTerms are those whose leader was of an older version.
	oldTerms map[proto.Term]bool
}

func simulateFailover(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0xfa, bug)
	w.failovers = &failoverRun{calm: seed%3 == 0, mixed: seed%3 == 1, oldTerms: map[proto.Term]bool{}}
	w.cfg.Election, w.segmentBytes = 5*w.cfg.Heartbeat, 64<<10
	w.cfg.PreVote = w.cfg.PreVote || w.failovers.calm // without it, elections can follow each other for long
	w.learner.Role = proto.LearnerManual
	size := 3
	if w.oneIn(5) {
		size = 5
	}
	w.bootstrap(size)
	for _, m := range w.members {
		m.watchers = nil
	}
	return w.play(w.failLeaders)
}

func (w *world) failLeaders() {
	w.startInitialMembers()
	w.faulty = true
	w.spawn(nil, w.writeWithoutWaiting)
	if !w.failovers.calm && w.oneIn(4) {
		w.spawn(nil, w.replaceMember)
	}
	for range failuresPerRun {
		w.sleep(w.upTo(w.cfg.Election))
		switch {
		case w.failovers.calm:
			w.failLeaderAndRecover()
		case w.oneIn(6):
			w.hideTerm()
		case w.oneIn(10):
			w.stutter()
		default:
			w.failLeader(w.upTo(3 * w.cfg.Election))
			w.sleep(w.upTo(2 * w.cfg.Election))
		}
	}
	w.heal()
	w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
	w.requireOfAll("all members write", func(p *process) bool { return w.writeRegisters(p, "root", w.newPut()) })
	w.checkHistory()
}

// writeWithoutWaiting sends puts and guarded writes to all members, so that some are under way at every failure.
func (w *world) writeWithoutWaiting() {
	for ; w.faulty; w.sleep(w.upTo(w.cfg.Election / 2)) {
		p, r := w.anyProcess(), w.newPut()
		if slot := w.random.IntN(registerCount); w.oneIn(2) {
			r = w.compareAndPut(w.head().keys[slot].value, 0, slot)
		}
		w.spawn(nil, func() { w.writeRegisters(p, "root", r) })
	}
}

// failLeader starts one failure of the leader, which ends after the duration.
func (w *world) failLeader(duration time.Duration) {
	p := w.leader()
	if p.dead {
		return
	}
	switch w.random.IntN(6) {
	case 0:
		w.note("leader killed", p.member)
		p.exit(false, duration)
	case 1:
		w.note("leader loses power", p.member)
		p.exit(true, duration)
	case 2:
		w.note("leader paused", p.member)
		p.paused = true
		w.clock.AfterFunc(duration, p.resume)
	case 3:
		w.note("leader cut off", p.member)
		if w.failovers.calm {
			duration = time.Hour // a short cut loses messages within a term, and so without proof
		}
		w.partition([]*member{p.member}, duration)
	case 4:
		w.note("leader hands over", p.member)
		w.transferLeadership(p, w.anyProcess())
	case 5:
		w.note("leader stopped", p.member)
		w.spawn(p, p.stop)
	}
}

// failLeaderAndRecover returns when all members follow one leader again.
func (w *world) failLeaderAndRecover() {
	p, term, duration := w.leader(), w.highestTerm, w.upTo(3*w.cfg.Election)
	w.failLeader(duration)
	w.sleep(duration)
	if w.isCut(p.ID, p.ID%proto.MemberID(len(w.initialMembers))+1) {
		w.require("another member leads", func() bool { return w.highestTerm > term })
		w.heal()
		w.faulty = true
	}
	w.requireOfAll("all members follow the leader", func(p *process) bool {
		status := p.troupe.Raft.Status()
		return status.Term == w.highestTerm && status.TermApplied
	})
}

// hideTerm lets a follower forward writes and hear nothing, until the log has moved on and the leader has changed. A
// snapshot then brings it both its writes and the new term.
func (w *world) hideTerm() {
	p, leader := w.anyProcess(), w.leader()
	w.note("follower misses a term", p.member)
	for _, m := range w.members {
		w.cut(m, p.member, 2*w.cfg.Election)
	}
	w.writeRegisters(p, "root", w.newPut())
	w.flood()
	w.sleep(w.cfg.Election / 2)
	w.transferLeadership(leader, w.anyProcess())
	w.sleep(2 * w.cfg.Election)
}

// checkCalmResponse excuses only a member that stops, or that needs a snapshot.
func (p *process) checkCalmResponse(r *pb.InternalRaftRequest, err error) {
	if f := p.w.failovers; f != nil && f.calm && isAny(err, slices.Concat(outcomeUnknown, neverProposed)) &&
		!p.w.allowsException(memberStops, p.stopping) && !p.w.allowsException(hiddenBySnapshot, p.proposals.offers > 0) {
		p.w.fail(noWriteFails, "%s answered %q to %v", p.Name, err, r)
	}
}

// delayProposal keeps a proposal in the sender's transport, as a slow dial does, and reports whether it did.
// Later it comes back as undelivered, or goes to whichever process has the receiver's address by then.
func (p *process) delayProposal(m *raftpb.Message) bool {
	w, to := p.w, proto.MemberID(m.GetTo())
	if w.failovers == nil || !w.chaotic() || m.GetType() != raftpb.MsgProp || !w.oneIn(3) {
		return false
	}
	first := w.machine(to).process
	m = gproto.CloneOf(m)
	// The transport repeats no proposal, and a second copy for the same leader would be applied. One that comes after the
	// leader's restart must be harmless if it is marked.
	repeats := m.GetTerm() != 0 && w.oneIn(3)
	if repeats && p.peer(to) != nil && !w.isCut(p.ID, to) {
		p.transmit(first, gproto.CloneOf(m))
	}
	proposal := raftactor.ForwardedProposal{Message: m, Callers: p.proposals.forwarding}
	p.AfterFunc(w.upTo(4*w.cfg.Election), func() {
		if m = p.withoutAbandoned(proposal, !repeats); m == nil {
			return
		}
		if w.bug == joinedTerms && m.GetTerm() != 0 {
			m.Term = new(uint64(p.troupe.Raft.Status().Term))
		}
		switch peer := p.peer(to); {
		case repeats && peer != nil && peer != first:
			w.count["proposal repeated to the next process"]++
			p.transmit(peer, m)
		case repeats:
		case peer == nil || w.isCut(p.ID, to) || w.oneIn(4):
			w.count["proposal returned late"]++
			p.troupe.Raft.ReportUndelivered(m)
		default:
			if peer != first {
				w.count["proposal reaches the next process"]++
			}
			p.transmit(peer, m)
		}
	})
	return true
}

// sendAsOld makes the messages of an older version, which announces nothing as a leader.
func (p *process) sendAsOld(m *raftpb.Message) {
	if p.old && fromLeader(m) {
		m.Reject = nil
		p.w.failovers.oldTerms[proto.Term(m.GetTerm())] = true
	}
}

// receive hands a message to raft. An older version sees no announcement, and drops a proposal that has a term.
func (p *process) receive(m *raftpb.Message) {
	w, marked := p.w, m.GetType() == raftpb.MsgProp && m.GetTerm() != 0
	switch {
	case !p.old:
	case fromLeader(m):
		m.Reject = nil
	case marked && w.bug == markIgnored:
		m.Term = nil
	case marked:
		if w.failovers.oldTerms[proto.Term(m.GetTerm())] {
			w.fail(lostRepeated, "%s drops a marked proposal of term %d, whose leader is an older version", p.Name, m.GetTerm())
		}
		w.count["marked proposal reaches an older version"]++
		return
	}
	p.troupe.Raft.Receive(m)
}
