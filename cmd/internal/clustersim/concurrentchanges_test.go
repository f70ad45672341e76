package clustersim

import (
	"testing"
	"time"

	"troupe/proto"
	"troupe/raftactor"
)

const (
	changesKeepQuorum invariant = "changes of membership that arrive at once keep the quorum"

	forwardedUnchecked mutation = "the leader does not check a forwarded change"

	// healthyAfter is longer than a member must have been reached to count as connected.
	healthyAfter = 6 * time.Second
)

var concurrentChangeSuite = suite{simulate: simulateConcurrentChanges, seeds: 45, coverage: []string{
	"concurrent change accepted", "concurrent change failed", "a link of the leader is new",
}}

func TestConcurrentChanges(t *testing.T) { concurrentChangeSuite.run(t) }

// simulateConcurrentChanges asks every member for a change that is safe by itself, while one voter is down.
func simulateConcurrentChanges(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x6c, bug)
	w.cfg.StrictReconfigCheck = true
	w.learner.Role = proto.LearnerManual
	w.bootstrap(4 + int(seed%2))
	return w.play(w.changeAtOnce)
}

func (w *world) changeAtOnce() {
	w.startInitialMembers()
	w.sleep(w.cfg.Election)
	w.awaitCommonLeader()
	leader := w.leader()
	w.members[int(leader.ID)%len(w.initialMembers)].process.exit(true, time.Hour)
	w.sleep(healthyAfter)
	if w.oneIn(3) {
		w.renewLeaderLink(leader)
	}
	for _, p := range w.processes() {
		if p.dead || p == leader && w.oneIn(2) {
			continue
		}
		verb, m := raftactor.RemoveMember, p.Member
		if len(w.members) < machinesMax && w.oneIn(2) {
			verb, m = raftactor.AddMember, w.addMember(true).Member // which never starts
			m.Name = ""
		} else if p == leader {
			continue
		}
		w.spawn(nil, func() {
			w.sleep(w.upTo(4 * w.latency))
			if p.changeMember(verb, m) {
				w.note("concurrent change accepted", p.member)
			} else {
				w.note("concurrent change failed", p.member)
			}
		})
	}
	w.sleep(2 * healthyAfter)
	if w.count["concurrent change accepted"] == 0 {
		w.fail(liveness, "no change was accepted%s", w.describe())
	}
	if !w.eventually(time.Minute, func() bool { return w.writeRegisters(w.leader(), "root", w.newPut()) }) {
		w.fail(changesKeepQuorum, "no write succeeds%s", w.describe())
	}
}

// renewLeaderLink cuts a follower off from the leader for a moment, so that the leader reaches a voter over a new link.
func (w *world) renewLeaderLink(leader *process) {
	for _, p := range w.processes() {
		if !p.dead && p != leader {
			w.note("a link of the leader is new", p.member)
			w.cut(leader.member, p.member, w.cfg.Heartbeat)
			w.sleep(2 * w.cfg.Heartbeat)
			return
		}
	}
}
