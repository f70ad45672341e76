package clustersim

import (
	"testing"
	"time"

	"troupe/proto"
	"troupe/raftactor"
)

const (
	removalLearnt invariant = "the removal of a leader survives a short break of its links"

	// removalGrace is how long a removed member runs on.
	removalGrace = time.Second
	// heartbeatsToTell is enough for one to arrive although links lose messages.
	heartbeatsToTell = 4
)

var removalSuite = suite{simulate: simulateRemoval, seeds: 36, coverage: []string{
	"from 2 to 1 voters", "from 4 to 3 voters", "commit of a removal lost",
}}

func TestRemovals(t *testing.T) { removalSuite.run(t) }

// simulateRemoval removes a leader without which the others have no majority, unless they learn of it. That is one of
// two voters, or one of four of which another is down.
func simulateRemoval(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x4e, bug)
	w.cfg.StrictReconfigCheck = false
	w.cfg.Election = 2 * removalGrace // or the removed member would still be there to vote
	w.learner.Role = proto.LearnerManual
	w.bootstrap(2 + 2*int(seed%2))
	return w.play(w.removeLeaderInABreak)
}

func (w *world) removeLeaderInABreak() {
	w.startInitialMembers()
	w.sleep(w.cfg.Election)
	w.awaitCommonLeader()
	leader, term := w.leader(), w.highestTerm
	if len(w.initialMembers) == 4 {
		w.members[leader.ID%4].process.exit(true, time.Hour)
	}
	leader.loseCommitOfChange()
	if !leader.changeMember(raftactor.RemoveMember, leader.Member) {
		w.fail(liveness, "the leader was not removed%s", w.describe())
	}
	if !w.eventually(time.Minute, func() bool { return w.highestTerm > term }) {
		w.fail(removalLearnt, "nobody leads a minute later%s", w.describe())
	}
	w.require("the successor writes", func() bool { return w.writeRegisters(w.leader(), "root", w.newPut()) })
}

// loseCommitOfChange cuts each link from a leader as soon as a membership change has arrived over it. The
// acknowledgement still gets through.
func (p *process) loseCommitOfChange() {
	for _, follower := range p.w.processes() {
		if follower != p && !follower.dead {
			p.w.spawn(nil, func() { follower.missCommit(p) })
		}
	}
}

func (p *process) missCommit(leader *process) {
	w := p.w
	p.await(func() bool { return p.openChange != 0 })
	index := p.openChange
	duration := w.upTo(removalGrace - 2*w.cfg.Heartbeat)
	w.cut(leader.member, p.member, duration)
	w.sleep(duration)
	if leader.retired && p.raft.commit < index {
		w.note("commit of a removal lost", p.member)
	}
}

// watchRemovalGrace notes whom a leader can reach after it has applied its own removal. It looks only at the faults,
// and not at what the member sends.
func (p *process) watchRemovalGrace() {
	w, term := p.w, p.raft.term
	if !p.raft.leads && w.now() > p.ledUntil+w.cfg.Heartbeat {
		return
	}
	chances := map[*process]int{}
	for range removalGrace / w.cfg.Heartbeat {
		w.sleep(w.cfg.Heartbeat)
		if p.dead || p.paused || p.signalled {
			continue
		}
		for _, peer := range w.processes() {
			if peer.listens() && peer.raft.term == term && !w.isCut(p.ID, peer.ID) {
				chances[peer]++
			}
			if chances[peer] >= heartbeatsToTell {
				peer.reachedBy = p.ID
			}
		}
	}
}

// removalUnlearnt reports a limit of raft. One of two voters has applied its own removal and has gone, and the other
// waits for its vote for ever. That is no excuse if it led, and could reach the other's present process in time.
func (w *world) removalUnlearnt() bool {
	voters := raftactor.ConfStateOf(w.membership()).GetVoters()
	p := w.members[voters[0]-1].process
	known := p.members
	return len(voters) == 1 && known != nil && countVoters(known) == 2 && known.Member(p.reachedBy) == nil &&
		!w.isMajority(known, func(m *member) bool { return !m.retired })
}
