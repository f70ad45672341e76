package clustersim

import (
	"testing"
	"time"

	"troupe/proto"
)

const (
	silencesEnd    invariant = "short silences of the leaders cause two elections at most, and a dead lease ends"
	failoverIsFast invariant = "silences slow neither the first failover nor that of a dead process"

	silencesPerRun = 8
	// deadLeaseSeconds is three election timeouts, and so longer than the time between two silences.
	deadLeaseSeconds = 3
)

// silencePercents are lengths of a silence, in percent of the election timeout. The last is too long for any bound.
var silencePercents = []time.Duration{105, 120, 150, 175, 190}

var silenceSuite = suite{simulate: simulateSilences, seeds: 45, coverage: []string{
	"leader paused briefly", "leader cut off briefly", "silence without an election", "dead lease ended",
	"patient members replace a dead leader", "first failover timed",
}}

func TestSilences(t *testing.T) { silenceSuite.run(t) }

func simulateSilences(t *testing.T, seed uint64, bug mutation) *world {
	return simulateSilencesOf(t, seed, bug, silencePercents[seed%uint64(len(silencePercents))], seed%7 == 0)
}

// simulateSilencesOf lets whoever leads fall silent again and again. With every other seed, other faults come first.
func simulateSilencesOf(t *testing.T, seed uint64, bug mutation, percent time.Duration, cut bool) *world {
	w := newWorld(t, seed, 0x51, bug)
	w.failovers = &failoverRun{oldTerms: map[proto.Term]bool{}}
	w.cfg.Election, w.segmentBytes = 10*w.cfg.Heartbeat, 64<<10
	w.cfg.PreVote, w.cfg.FastFailover = true, true
	w.learner.Role = proto.LearnerManual
	size := 3
	if seed%3 == 0 {
		size = 5
	}
	w.bootstrap(size)
	for _, m := range w.members {
		m.watchers = nil
	}
	return w.play(func() {
		w.startInitialMembers()
		if seed%2 == 0 {
			w.failAndHeal()
		} else {
			w.timeFirstFailover()
		}
		w.silenceLeaders(percent, cut)
		w.heal()
		w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
		w.checkHistory()
	})
}

// failAndHeal leaves the members with different ideas of what has happened to their leaders.
func (w *world) failAndHeal() {
	w.faulty = true
	w.spawn(nil, w.writeWithoutWaiting)
	for range 2 {
		w.failLeader(w.upTo(3 * w.cfg.Election))
		w.sleep(w.upTo(2 * w.cfg.Election))
	}
	w.heal()
	w.sleep(4 * w.cfg.Election) // for what is delayed, and for processes that are stopping
	w.heal()
	w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
	w.awaitCommonLeader()
}

func (w *world) awaitCommonLeader() {
	w.requireOfAll("all members follow the leader", func(p *process) bool {
		status := p.troupe.Raft.Status()
		return status.Term == w.highestTerm && status.TermApplied
	})
}

// timeFirstFailover pauses the first leader for long.
func (w *world) timeFirstFailover() {
	w.awaitCommonLeader()
	p := w.leader()
	p.paused = true
	w.requireSuccessor(15*w.cfg.Election/10, "first failover timed")
	w.sleep(2 * w.cfg.Election)
	p.resume()
	w.awaitCommonLeader()
}

func (w *world) requireSuccessor(within time.Duration, event string) {
	term := w.highestTerm
	if !w.eventually(within, func() bool { return w.highestTerm > term }) {
		w.fail(failoverIsFast, "no other member leads after %v%s", within, w.describe())
	}
	w.count[event]++
}

// silenceLeaders pauses the leaders under writes, or cuts them off without writes: a short cut loses some of those.
// A leader that is cut off may also step down by itself, so a single run with cuts gets no bound on elections, and may
// keep the dead lease. TestShortCuts bounds the share of such runs.
func (w *world) silenceLeaders(percent time.Duration, cut bool) {
	w.failovers.calm, w.faulty = true, true
	dead := w.grantUnrenewed()
	if !cut {
		w.spawn(nil, w.writeWithoutWaiting)
	}
	before := len(w.leaders)
	for range silencesPerRun {
		term := w.highestTerm
		w.silenceLeader(w.cfg.Election*percent/100, cut)
		w.sleep(w.cfg.Election/2 + w.upTo(w.cfg.Election/2))
		w.awaitCommonLeader()
		if w.highestTerm == term {
			w.count["silence without an election"]++
		}
	}
	if dead.ended != 0 {
		w.count["dead lease ended"]++
	}
	elections := len(w.leaders) - before
	if dead.ended == 0 && !w.allowsException(recurringCuts, cut) {
		w.fail(silencesEnd, "pauses of %d%% have kept a dead lease", percent)
	}
	if cut || percent > 175 {
		w.allowsException(longSilences, elections > 2)
		return
	}
	if elections > 2 {
		w.fail(silencesEnd, "pauses of %d%% have caused %d elections", percent, elections)
	}
	w.leader().exit(false, w.cfg.Election)
	w.requireSuccessor(w.cfg.Election/2, "patient members replace a dead leader")
}

// grantUnrenewed returns a lease that nobody will renew.
func (w *world) grantUnrenewed() (l *lease) {
	for range 10 {
		if l = w.grant(w.leader(), deadLeaseSeconds); l != nil {
			return l
		}
	}
	w.fail(liveness, "no lease is granted%s", w.describe())
	return new(lease)
}

// silenceLeader returns when the silence is over.
func (w *world) silenceLeader(duration time.Duration, cut bool) {
	p := w.leader()
	switch {
	case p.dead:
	case cut:
		w.note("leader cut off briefly", p.member)
		w.partition([]*member{p.member}, duration)
	default:
		w.note("leader paused briefly", p.member)
		p.paused = true
		w.clock.AfterFunc(duration, p.resume)
	}
	w.sleep(duration)
}

// stutter makes members patient in the middle of other faults.
func (w *world) stutter() {
	w.count["leader stutters"]++
	for range 3 {
		w.silenceLeader(w.cfg.Election+w.upTo(w.cfg.Election), w.oneIn(3))
		w.sleep(w.upTo(w.cfg.Election))
	}
}
