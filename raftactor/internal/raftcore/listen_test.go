package raftcore

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/limits"
)

// replayingCore is the core of a sole voter that starts with a log of count committed entries of that many bytes, of
// which its file holds none.
func replayingCore(t *testing.T, count uint64, bytes int) *Core {
	t.Helper()
	var entries []*raftpb.Entry
	term := uint64(1)
	for i := uint64(1); i <= count; i++ {
		entries = append(entries, &raftpb.Entry{Index: new(i), Term: &term, Data: fixture.EncodedPut(0xf000+i, "k", bytes)})
	}
	hard := &raftpb.HardState{Term: &term, Vote: new(uint64(1)), Commit: &count}
	id := uint64(1000)
	c, err := New(Config{
		Member: 1, ElectionTicks: 10, HeartbeatTicks: 1, RequestTicks: 70, SnapshotCount: 10_000, CatchUpEntries: 5,
		Log:    NewMemLog(0, 0, hard, &raftpb.ConfState{Voters: []uint64{1}}, entries),
		Logger: quietLogger{}, NextID: func() uint64 { id++; return id },
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A publication that raft does not hear costs up to a tick. A restart has one for every few MiB of its log, so it must
// hear them all: the log of a member that was killed may be long.
func TestCore_HearsEveryPublicationUntilTheLogIsApplied(t *testing.T) {
	c := replayingCore(t, 9, limits.CommittedBytesMax/2)
	c.Advance()
	turns := 0
	for c.applies.released < 9 {
		if !c.AwaitsPublished() {
			t.Fatalf("raft does not listen with %d of 9 entries applied and %d given out", c.applies.released,
				c.applies.given)
		}
		if turns++; turns > 9 {
			t.Fatal("the log is not given out")
		}
		c.Handle(&Published{proto.Index(c.applies.given)})
		c.Advance()
	}
	if turns < 3 {
		t.Fatalf("the log was given out in %d turns: too small a log for this test", turns)
	}
	if c.campaign {
		t.Fatal("the log is applied and the member does not campaign")
	}
}

// leadingCore is a sole voter that leads, has applied all that is committed, and is idle but for one publication.
func leadingCore(t *testing.T) *Core {
	t.Helper()
	c := replayingCore(t, 1, 1)
	c.Advance()
	c.Handle(&Published{1})
	c.Advance() // campaigns
	for i := 0; i < 5 && c.hard.GetCommit() < 2; i++ {
		c.Handle(&Persisted{UpTo: c.appends.last})
		c.Advance()
	}
	if !c.leads() || c.hard.GetCommit() != 2 {
		t.Fatalf("no leader: %+v", c.view.Status)
	}
	return c
}

// proposeMany has the core take and commit proposals of that many bytes.
func proposeMany(c *Core, count, bytes int) {
	for range count {
		id := c.cfg.NextID()
		c.Handle(&Propose{ID: id, Entry: &raftpb.Entry{Data: fixture.EncodedPut(id, "k", bytes)}, Answer: discard{}})
	}
	c.Advance()
	c.Handle(&Persisted{UpTo: c.appends.last})
	c.Advance()
}

// Raft gives out no further entries while too many bytes of them are not applied. Who proposed them must not wait for
// the next tick.
func TestCore_HearsPublicationsWhileRaftHoldsEntriesBack(t *testing.T) {
	c := leadingCore(t)
	c.Handle(&Published{2})
	c.Advance()
	proposeMany(c, 9, limits.CommittedBytesMax/2)
	if c.applies.given >= c.hard.GetCommit() {
		t.Fatalf("raft has given out all %d entries: too little for this test", c.applies.given)
	}
	for range 9 {
		if c.applies.given < c.hard.GetCommit() && !c.AwaitsPublished() {
			t.Fatalf("raft does not listen with %d of %d entries given out", c.applies.given, c.hard.GetCommit())
		}
		c.Handle(&Published{proto.Index(c.applies.given)})
		c.Advance()
	}
	if c.applies.released != 11 || c.AwaitsPublished() {
		t.Fatalf("applied %d, listens %v", c.applies.released, c.AwaitsPublished())
	}
}

// Proposals are refused by the published status, before they come to raft. So raft must not let that status grow old
// while the gap that it shows is near the one at which proposals are refused.
func TestCore_HearsPublicationsWhileTheGapIsLarge(t *testing.T) {
	c := leadingCore(t)
	c.Handle(&Published{proto.Index(c.applies.given)})
	c.Advance()
	if c.AwaitsPublished() {
		t.Fatalf("an idle leader listens: %+v", c.view.Status)
	}
	proposeMany(c, 2*limits.ApplyGapMax/3, 0)
	if c.gap() <= limits.ApplyGapMax/2 || len(c.applies.held) > 0 {
		t.Fatalf("the gap is %d, %d works are held", c.gap(), len(c.applies.held))
	}
	if !c.AwaitsPublished() {
		t.Fatalf("raft does not listen with a gap of %d", c.gap())
	}
}

// Proposals of a member that is alone wait for the log, which brings a turn that takes them all. When the log owes no
// answer nothing would bring one but the next tick, and other members want entries at once, to write them meanwhile.
func TestCore_HearsProposalsUnlessTheLogWillWakeItAlone(t *testing.T) {
	c := leadingCore(t)
	if c.AwaitsLog() {
		t.Fatalf("%d appends wait on an idle log", len(c.appends.waiting))
	}
	id := c.cfg.NextID()
	c.Handle(&Propose{ID: id, Entry: &raftpb.Entry{Data: fixture.EncodedPut(id, "k", 1)}, Answer: discard{}})
	c.Advance()
	if !c.AwaitsLog() {
		t.Fatal("the log is being written, and raft would be woken for each proposal")
	}
	for _, conf := range []*raftpb.ConfState{
		{Voters: []uint64{1, 2, 3}},
		{Voters: []uint64{1}, Learners: []uint64{2}},
		{Voters: []uint64{1}, VotersOutgoing: []uint64{1, 2}},
	} {
		alone := c.conf
		if c.conf = conf; c.AwaitsLog() {
			t.Errorf("with %v proposals wait for this member's disk", conf)
		}
		c.conf = alone
	}
	for range c.cfg.RequestTicks {
		c.Handle(&Tick{1})
		c.Advance()
	}
	if !c.stalled() || c.AwaitsLog() {
		t.Errorf("stalled %v: proposals wait for a disk that does not answer", c.stalled())
	}
	c.Handle(&Persisted{UpTo: c.appends.last})
	c.Advance()
	if c.AwaitsLog() {
		t.Error("the log has answered, and raft would not be woken for the next proposal")
	}
}

type discard struct{}

func (discard) Send(*proto.Result) {}
func (discard) Fail(error)         {}
