package clustersim

import (
	"testing"

	"troupe/cmd/node"
	"troupe/proto"
	"troupe/raftactor"
)

const learnerHarmless invariant = "a learner with a smaller quota stops no write"

var smallLearnerSuite = suite{simulate: simulateSmallLearner, seeds: 18, coverage: []string{
	"leader killed", "small learner promoted after its restart",
}}

func TestSmallLearners(t *testing.T) { smallLearnerSuite.run(t) }

func simulateSmallLearner(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x51, bug)
	w.failovers = &failoverRun{oldTerms: map[proto.Term]bool{}}
	w.learner = node.LearnerConfig{Role: proto.LearnerAuto, PromoteAfter: w.cfg.Election}
	w.bootstrap(3)
	for _, m := range w.members {
		m.watchers = nil
	}
	return w.play(w.joinWithSmallQuota)
}

func (w *world) joinWithSmallQuota() {
	w.startInitialMembers()
	learner := w.members[len(w.initialMembers)]
	learner.quotaBytes, learner.knowsNoSize = 1, w.oneIn(2)
	added := learner.Member
	added.Name, added.IsLearner = "", true
	w.faulty = true
	w.spawn(nil, w.writeWithoutWaiting)
	w.changeMembers(raftactor.AddMember, added, func(m *proto.Member) bool { return m != nil })
	for range failuresPerRun {
		w.sleep(w.upTo(3 * w.cfg.Election))
		w.failLeader(w.upTo(3 * w.cfg.Election))
	}
	w.heal()
	w.require("the learner serves", func() bool { return learner.process != nil && learner.process.serving })
	w.sleep(5 * w.cfg.Election) // long enough for a promotion
	if alarms := w.leader().troupe.Store.State().Alarms; len(alarms) > 0 || !w.membership().Member(learner.ID).IsLearner {
		w.fail(learnerHarmless, "the alarms are %v, and the members %+v", alarms, w.membership().Members)
		return
	}
	learner.quotaBytes = 0
	learner.process.exit(false, w.upTo(w.cfg.Election))
	w.require("the learner is promoted", func() bool { return !w.membership().Member(learner.ID).IsLearner })
	w.note("small learner promoted after its restart", learner)
	w.requireOfAll("all members write", func(p *process) bool { return w.writeRegisters(p, "root", w.newPut()) })
	w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
	w.checkHistory()
}

// learnerPolicy is the process's response to the leader.
func (p *process) learnerPolicy() proto.LearnerPolicy {
	if p.knowsNoSize && p.quotaBytes > 0 {
		return proto.LearnerPolicy{Role: p.w.learner.Role, Delay: p.w.learner.PromoteAfter, QuotaBytes: p.quotaBytes}
	}
	return p.troupe.LearnerPolicy()
}
