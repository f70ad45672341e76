package raftcore

import (
	"fmt"
	"strings"
	"testing"

	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/promotion"
)

// withLearner is a leader with a learner that never answers, whose log in memory is empty.
func withLearner(t *testing.T, peerless bool) *coreScript {
	t.Helper()
	s := newCoreScript(t)
	s.core.cfg.Peerless = peerless
	for _, turn := range [][]string{{"persisted 1"}, {"persisted 2", "published 2"}, {"change learner 2"},
		{"persisted 3"}, {"changed 3 node=2 learner", "members 1n 2l", "published 3"}} {
		s.turn(t, turn...)
	}
	return s
}

// A learner that was added and never comes has none of the log, and the log is cut all the same: by entries, and by
// bytes as much as without it while there are no links.
func TestCore_AMemberOnPaperDoesNotKeepTheLog(t *testing.T) {
	for _, c := range []struct {
		peerless bool
		bytesMax uint64
	}{{true, limits.LogBytesAlone}, {false, limits.LogBytesMax}} {
		s := withLearner(t, c.peerless)
		const size = 1 << 20
		for i := range fixture.Shortened(200, c.bytesMax/size+16) {
			s.turn(t, fmt.Sprintf("propose p%d size=%d", i, size), "tick 1")
			s.turn(t, fmt.Sprint("persisted ", s.core.appends.last))
			s.turn(t, fmt.Sprint("published ", s.core.hard.GetCommit()))
			if bytes := s.core.log.bytes; bytes > c.bytesMax+2*size {
				t.Fatalf("after %d MiB the log in memory has %d bytes, more than %d", i, bytes, c.bytesMax)
			}
		}
		for i := range uint64(3 * limits.LogEntriesSlack) {
			s.turn(t, fmt.Sprintf("propose s%d", i))
			s.turn(t, fmt.Sprint("persisted ", s.core.appends.last))
			s.turn(t, fmt.Sprint("published ", s.core.hard.GetCommit()))
		}
		if n := uint64(len(s.core.log.entries)); n > s.core.cfg.CatchUpEntries+2*limits.LogEntriesSlack {
			t.Errorf("the log in memory has %d entries", n)
		}
		if len(s.core.appends.waiting) > 0 || len(s.core.applies.outstanding) > 0 {
			t.Errorf("%d appends and %d applies are outstanding", len(s.core.appends.waiting), len(s.core.applies.outstanding))
		}
		// It comes after all, and lacks what was cut: raft wants a snapshot, of which there is none yet, and goes on.
		first, _ := s.core.log.FirstIndex()
		s.turn(t, fmt.Sprintf("recv MsgAppResp from=2 term=%d index=3 reject", s.core.term))
		s.turn(t, fmt.Sprintf("recv MsgHeartbeatResp from=2 term=%d", s.core.term))
		if again, _ := s.core.log.FirstIndex(); again != first || !s.core.leads() {
			t.Errorf("the log began at %d and begins at %d, leads: %v", first, again, s.core.leads())
		}
		s.turn(t, "propose last")
		s.turn(t, fmt.Sprint("persisted ", s.core.appends.last))
		if s.core.hard.GetCommit() != s.core.log.last() {
			t.Error("writes stopped when the learner asked for a snapshot")
		}
	}
}

// Without a leader changes come and time out for as long as it lasts: no more are kept than may wait.
func TestCore_ChangesThatTimedOutAreForgotten(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 4, 3, 3, 3, 0, 70, true)
	s.core.Advance()
	for i := range 50 {
		for j := range 2 * limits.ConfChangesWaitingMax {
			s.turn(t, fmt.Sprintf("change update %d", j))
			if full := j >= limits.ConfChangesWaitingMax; full != strings.Contains(s.out.String(), "too many requests") {
				t.Fatalf("change %d of round %d: %q", j, i, s.out.String())
			}
		}
		s.turn(t, "tick 70")
		if n := strings.Count(s.out.String(), "nothing was proposed"); n != limits.ConfChangesWaitingMax {
			t.Fatalf("%d of %d have timed out in round %d", n, limits.ConfChangesWaitingMax, i)
		}
	}
	if n := len(s.core.changes.waiting) + len(s.core.proposals.pending); n > 0 {
		t.Errorf("%d are still kept", n)
	}
}

func TestLearner_ADecisionIsNotProposedOnAnotherMembership(t *testing.T) {
	c := withLearner(t, false).core
	last := c.log.last()
	c.ProposeDecision(promotion.Decision{Action: promotion.RemoveDead, Member: 2}, discard{})
	c.members = membership.Clone(c.members)
	if c.Advance(); c.log.last() != last || len(c.changes.waiting) != 0 {
		t.Error("the decision was not dropped")
	}
}

func TestLearner_TheSoleVoterDoesNotReadBehindIt(t *testing.T) {
	s := withLearner(t, false)
	s.turn(t, "propose a")
	s.core.Handle(&Persisted{UpTo: s.core.appends.last})
	if s.core.Advance(); s.core.view.Readable {
		t.Error("reads may miss a committed write that the learner already serves")
	}
	if s.turn(t, "published 4"); !s.core.view.Readable {
		t.Error("reads need a round although everything is published")
	}
}
