package raftcore

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// leaderOfThree returns a leader with the strict checks, for which member 2 is connected.
func leaderOfThree(t *testing.T) *coreScript {
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 1, 1, 1, 1, 0, 70, false)
	for _, line := range []string{
		"recv MsgTimeoutNow from=2 term=1", "persisted 1", "recv MsgVoteResp from=2 term=2", "persisted 2",
		"recv MsgAppResp from=2 term=2 index=2", "published 2", "reached 2=50",
	} {
		s.turn(t, line)
	}
	return s
}

// forward hands the core a change from member 2, and reports whether it is in the log afterwards.
func (s *coreScript) forward(t *testing.T, verb string, node, index uint64) bool {
	e := s.changeEntry(verb, node)
	e.Index = &index
	before := s.core.log.last()
	s.core.Handle(&Receive{&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64(2)), To: new(uint64(1)),
		Entries: []*raftpb.Entry{e}}})
	s.turn(t)
	return s.core.log.last() > before
}

func TestForwarded_TheLeaderChecksAChangeAgainstItsOwnMembers(t *testing.T) {
	for name, c := range map[string]struct {
		verb        string
		node, index uint64
		appended    bool
	}{
		"removal of a voter that the quorum needs":    {"remove", 2, 0, false},
		"a voter that raises the quorum out of reach": {"add", 4, 0, false},
		"removal of the voter that is down":           {"remove", 3, 0, true},
		"a learner":                                   {"learner", 4, 0, true},
		"an update":                                   {"update", 3, 0, true},
		"what apply refuses, with its own error":      {"add", 2, 0, true},
		"a removal from a member without the checks":  {"remove", 2, uncheckedMark, true},
		"a voter from a member without the checks":    {"add", 4, uncheckedMark, true},
	} {
		if got := leaderOfThree(t).forward(t, c.verb, c.node, c.index); got != c.appended {
			t.Errorf("%s: appended %t", name, got)
		}
	}
}

func TestForwarded_AChangeWaitsUntilItPassesOrItsProposerHasGivenUp(t *testing.T) {
	for ticks, appended := range map[int]uint64{5: 1, 70: 0} {
		s := leaderOfThree(t)
		before := s.core.log.last()
		if s.forward(t, "remove", 2, 0) {
			t.Fatal("appended before member 3 is reached")
		}
		for range ticks {
			s.turn(t, "tick 1", "recv MsgHeartbeatResp from=2 term=2")
		}
		s.turn(t, "reached 3=0")
		if got := s.core.log.last() - before; got != appended || !s.core.leads() {
			t.Errorf("after %d ticks: %d entries appended, leads %t", ticks, got, s.core.leads())
		}
	}
}

// The links of a leader that has just restarted are new, but those of the proposer have lasted.
func TestForwarded_AChangeDoesNotWaitForTheLeadersLinksToLast(t *testing.T) {
	for _, c := range []struct {
		verb string
		node uint64
	}{{"learner", 4}, {"add", 4}, {"remove", 2}} {
		s := leaderOfThree(t)
		s.turn(t, "reached 2=0", "reached 3=0")
		if !s.forward(t, c.verb, c.node, 0) {
			t.Errorf("%s %d was not appended", c.verb, c.node)
		}
	}
}
