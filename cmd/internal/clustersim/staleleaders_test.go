package clustersim

import (
	"slices"
	"testing"
	"time"

	"troupe/proto"
)

var staleLeaderSuite = suite{simulate: simulateStaleLeaders, seeds: 45, coverage: []string{
	"leader cut off with a follower", "leader reaches only one of the others", "read asked of a replaced leader",
	"commit hidden from the successor", "leader hands over", "member added", "member removed", "read",
}}

func TestStaleLeaders(t *testing.T) { staleLeaderSuite.run(t) }

// simulateStaleLeaders has linearizable reads on all members, while leaders are replaced without noticing it.
func simulateStaleLeaders(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x5e, bug)
	w.failovers = &failoverRun{oldTerms: map[proto.Term]bool{}}
	w.cfg.Election = 5 * w.cfg.Heartbeat
	w.segmentBytes = 64 << 10
	w.cfg.PreVote = true
	w.cfg.FastFailover = true
	w.learner.Role = proto.LearnerManual
	size := 3
	if seed%2 == 0 {
		size = 5
	}
	w.bootstrap(size)
	for _, m := range w.members {
		m.watchers = nil
	}
	return w.play(w.replaceLeadersUnderReads)
}

func (w *world) replaceLeadersUnderReads() {
	w.startInitialMembers()
	w.faulty = true
	w.spawn(nil, w.writeAndReadBack)
	if w.oneIn(3) {
		w.spawn(nil, w.replaceMember)
	}
	for range failuresPerRun {
		w.sleep(w.upTo(w.cfg.Election))
		switch w.random.IntN(4) {
		case 0:
			w.failLeader(w.upTo(3 * w.cfg.Election))
		case 1:
			w.hideCommit(3 * w.cfg.Election)
		default:
			w.strandLeader(3 * w.cfg.Election)
		}
		w.sleep(3 * w.cfg.Election)
	}
	w.heal()
	w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
	w.requireOfAll("all members read", func(p *process) bool { return w.readRegisters(p, "root") })
	w.checkHistory()
}

// writeAndReadBack reads on every member as soon as a write is acknowledged, which is when a stale index would show.
func (w *world) writeAndReadBack() {
	for ; w.faulty; w.sleep(w.upTo(w.cfg.Election / 2)) {
		writer, request := w.anyProcess(), w.newPut()
		w.spawn(nil, func() {
			if w.writeRegisters(writer, "root", request) {
				w.readEverywhere()
			}
		})
	}
}

func (w *world) readEverywhere() {
	for _, p := range w.processes() {
		if !p.serving {
			continue
		}
		if status := p.troupe.Raft.Status(); status.Leader != 0 && status.Term < w.highestTerm {
			w.count["read asked of a replaced leader"]++
		}
		w.spawn(nil, func() { w.readRegisters(p, "root") })
	}
}

// strandLeader leaves the leader a link to one other member. The rest take it for dead, and so replace it before it
// steps down. That member is either cut off too, or hears both sides and may vote for the successor.
func (w *world) strandLeader(duration time.Duration) {
	leader, companion := w.leader(), w.anyProcess()
	side := []*member{leader.member}
	if w.oneIn(2) {
		w.note("leader cut off with a follower", leader.member)
		side = append(side, companion.member)
	} else {
		w.note("leader reaches only one of the others", leader.member)
	}
	for _, inside := range side {
		for _, m := range w.members {
			if m != leader.member && m != companion.member {
				w.cut(inside, m, duration)
				w.cut(m, inside, duration)
			}
		}
	}
	for _, p := range w.processes() {
		if p.serving && !slices.Contains(side, p.member) {
			p.troupe.Raft.ReportDown(leader.raftID())
		}
	}
}

// hideCommit mutes the leader once it has sent a write. It still hears the acknowledgements and answers the client, but
// its successor does not know that the write is committed.
func (w *world) hideCommit(duration time.Duration) {
	leader := w.leader()
	if leader.dead || !leader.leads() {
		return
	}
	w.clock.AfterFunc(w.upTo(2*w.latency), func() {
		for _, m := range w.members {
			w.cut(leader.member, m, duration)
		}
	})
	if w.writeRegisters(leader, "root", w.newPut()) {
		w.note("commit hidden from the successor", leader.member)
		w.readEverywhere()
	}
}
