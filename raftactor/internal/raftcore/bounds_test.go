package raftcore

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/walactor"
)

// loneLeader is a lone leader whose log is durable as far as persisted says.
func loneLeader(t *testing.T) *Core {
	t.Helper()
	c, err := New(Config{Member: 1, ElectionTicks: 10, HeartbeatTicks: 1, RequestTicks: 70, AppliedAtStart: 1,
		SnapshotCount: 1000, CatchUpEntries: 10, Logger: quietLogger{}, NextID: func() uint64 { return 1 },
		Log: NewMemLog(0, 0, fixture.LogState(1, 1, 1), &raftpb.ConfState{Voters: []uint64{1}},
			membership.BootstrapEntries(fixture.Membership(1).Members))})
	if err != nil {
		t.Fatal(err)
	}
	c.Advance()
	for range 3 {
		c.Handle(&Persisted{UpTo: c.appends.last})
		c.Handle(&Published{proto.Index(c.log.last())})
		c.Advance()
	}
	if !c.leads() {
		t.Fatal("it does not lead")
	}
	return c
}

// Clients fill their bounds, in number and in bytes, without an answer of the disk. The ends of leases are appended all
// the same, within a bound of their own, and everything is answered once when the disk goes on.
func TestCore_ClientsCannotTakeTheSpaceOfLeases(t *testing.T) {
	for _, test := range []struct {
		name       string
		size, most int
	}{
		{"many small ones", 10, limits.ProposalsPendingMax},
		{"a few large ones", 1 << 20, limits.ProposalsPendingBytesMax / (1 << 20)},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := loneLeader(t)
			id := uint64(1 << 20)
			propose := func(term proto.Term, size int, response proto.Answer) {
				id++
				c.Handle(&Propose{ID: id, Term: term, Request: fixture.RevokeRequest(1), Answer: response,
					Entry: &raftpb.Entry{Data: fixture.EncodedPut(id, "k", size)}})
			}
			var clients, own fixture.ResponseCount
			for i := 0; clients.Busy == 0; i++ {
				propose(0, test.size, &clients)
				if i > limits.ProposalsPendingMax+500 {
					t.Fatal("there is no bound")
				}
				if i%100 == 0 {
					execute(t, c.Advance(), nil)
				}
			}
			taken := len(c.proposals.pending)
			if taken > test.most || taken < test.most*9/10 {
				t.Errorf("%d were taken, the bound is about %d", taken, test.most)
			}
			execute(t, c.Advance(), nil)
			for range limits.ProposalsOwnMax + 1 {
				propose(c.term, 10, &own)
			}
			appended := 0
			execute(t, c.Advance(), func(a *walactor.Append) { appended += len(a.Entries) })
			if own.Busy != 1 || appended != limits.ProposalsOwnMax {
				t.Errorf("of %d ends of leases %d were appended, %d refused", limits.ProposalsOwnMax+1, appended, own.Busy)
			}
			for i := 0; len(c.proposals.pending) > 0 && i < 1000; i++ {
				c.Handle(&Persisted{UpTo: c.appends.last})
				execute(t, c.Advance(), nil)
				if n := len(c.applies.handed); n > 0 {
					c.Handle(&Published{proto.Index(c.applies.handed[n-1])})
				}
			}
			if clients.Other+own.Other > 0 || len(c.proposals.pending) > 0 {
				t.Errorf("clients %+v, own %+v, %d pending", clients, own, len(c.proposals.pending))
			}
		})
	}
}

// execute does what a test of the core needs of effects.
func execute(t *testing.T, effects []Effect, appended func(*walactor.Append)) {
	t.Helper()
	for _, e := range effects {
		switch e := e.(type) {
		case Refuse:
			e.Answer.Fail(e.Err)
		case PersistLog:
			if appended != nil {
				appended(e.Append)
			}
		}
	}
}

// The gate PriorityRequest lets ends of leases pass where others are refused, up to a bound of their own.
func TestMember_EndsOfLeasesPassWhenTheyHavePriority(t *testing.T) {
	revoke := fixture.RevokeRequest(1)
	for _, c := range []struct {
		request  *etcdserverpb.InternalRaftRequest
		priority bool
		want     uint64
	}{
		{revoke, true, limits.ApplyGapPriorityMax}, {revoke, false, limits.ApplyGapMax},
		{fixture.PutRequest("k"), true, limits.ApplyGapMax}, {nil, true, limits.ApplyGapMax},
	} {
		if got := GapMax(c.request, c.priority); got != c.want {
			t.Errorf("%v with priority %t: %d", c.request, c.priority, got)
		}
	}
	for _, priority := range []bool{false, true} {
		for name, gap := range map[string]uint64{"below both": limits.ApplyGapMax, "between": limits.ApplyGapMax + 1,
			"above both": limits.ApplyGapPriorityMax + 1} {
			s := &coreScript{names: map[uint64]string{}}
			core, err := New(Config{Member: 1, ElectionTicks: 10, HeartbeatTicks: 1, RequestTicks: 70,
				SnapshotCount: 10, Priority: priority, Logger: quietLogger{},
				Log: NewMemLog(0, 0, &raftpb.HardState{Term: new(uint64(1)), Vote: new(uint64(1)), Commit: new(uint64(0))},
					&raftpb.ConfState{Voters: []uint64{1}}, nil)})
			if err != nil {
				t.Fatal(err)
			}
			core.hard = &raftpb.HardState{Commit: &gap}
			s.core = core
			s.propose("revoke", 1, 0, true)
			s.propose("put", 1, 0, false)
			for _, e := range core.out {
				if r, ok := e.(Refuse); ok {
					r.Answer.Fail(r.Err)
				}
			}
			revokeRefused := strings.Contains(s.out.String(), "answer revoke: etcdserver: too many requests")
			putRefused := strings.Contains(s.out.String(), "answer put: etcdserver: too many requests")
			if putRefused != (gap > limits.ApplyGapMax) || revokeRefused != (gap > GapMax(revoke, priority)) {
				t.Errorf("%s, priority %t: %s", name, priority, s.out.String())
			}
		}
	}
}

func TestCore_TheLargestRequestAndSmallOnesDoNotShutEachOtherOut(t *testing.T) {
	const largest = 2 * limits.ProposalsPendingBytesMax
	bounds := limits.NewBytes(limits.Memory{}, largest)
	var pending proposals
	data := make([]byte, largest)
	for i, size := range []int{100, len(data), 100} {
		m := &Propose{ID: uint64(i), Entry: &raftpb.Entry{Data: data[:size]}}
		if pending.full(m, bounds.Pending()) {
			t.Fatalf("proposal %d of %d bytes is refused", i, size)
		}
		pending.add(m, 0, 1)
	}
	if limit := bounds.Uncommitted(); limit < uint64(pending.bytes) {
		t.Errorf("raft takes only %d of %d bytes", limit, pending.bytes)
	}
}

func TestEntryBytesMax_BoundsEveryWayIntoTheLog(t *testing.T) {
	entry := &raftpb.Entry{Data: make([]byte, limits.EntryBytesMax+1)} // never touched, so it takes no memory
	if err := logentry.ValidateMessage(fixture.ForwardedProposal(entry), 1); err == nil ||
		!strings.Contains(err.Error(), "bytes") {
		t.Errorf("forwarded: %v", err)
	}
	s := newCoreScript(t)
	s.core.Handle(&Propose{Entry: entry, change: &MemberChange{}, Answer: namedAnswer{s, "change"}})
	if s.turn(t); !strings.Contains(s.out.String(), "too large") {
		t.Errorf("a membership change: %s", &s.out)
	}
	largest := &raftpb.Entry{Index: new(uint64(1)), Term: new(uint64(1)), Data: entry.Data[1:]}
	m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(1)),
		Entries: []*raftpb.Entry{largest}}
	if err := logentry.ValidateMessage(m, 1); err != nil {
		t.Errorf("a follower refuses the largest entry: %v", err)
	}
}

func TestCore_TheLargestSnapshotCountNeverSnapshots(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1}, 1, 12, 12, 12, 5, 70, false)
	s.core.cfg.SnapshotCount = math.MaxUint64
	if s.turn(t, "checkpointed 12"); strings.Contains(s.out.String(), "save snapshot") {
		t.Error(s.out.String())
	}
}

func TestCore_KeepsNoMoreOfTheLogThanItsMemoryAllows(t *testing.T) {
	const bound = 64 << 10
	s := withLearner(t, false)
	s.core.cfg.Bytes.Log = bound
	for range 20 {
		s.turn(t, fmt.Sprint("propose p size=", bound/4), "tick 1")
		s.turn(t, fmt.Sprint("persisted ", s.core.appends.last))
		s.turn(t, fmt.Sprint("published ", s.core.hard.GetCommit()))
		if s.core.log.bytes > bound {
			t.Fatalf("the log holds %d bytes", s.core.log.bytes)
		}
	}
}

func TestCore_TakesNoSnapshotWhileTheyAreHeld(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1}, 1, 12, 12, 12, 1, 70, false)
	for _, held := range []bool{true, false} {
		s.core.Handle(&HoldSnapshots{Held: held})
		s.turn(t, "checkpointed 12")
		if strings.Contains(s.out.String(), "save snapshot") == held {
			t.Errorf("held %t: %s", held, s.out.String())
		}
	}
}

func TestCore_ALoweredBacklogHoldsAFollowerOnlyUntilItHasApplied(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 1, 3, 3, 3, 0, 70, false)
	s.core.cfg.Bytes.Live = new(limits.LiveMemory)
	s.turn(t, "recv MsgApp from=2 term=1 index=3 log-term=1 commit=5 entries-from=4 entries-to=9 entries-term=1")
	s.turn(t, fmt.Sprint("persisted ", s.core.appends.last))
	s.core.cfg.Bytes.Live.Set(limits.Memory{Log: 1, Backlog: 2})
	const next = "recv MsgApp from=2 term=1 index=9 log-term=1 commit=5 entries-from=10 entries-to=10 entries-term=1"
	s.turn(t, next)
	if last := s.core.log.last(); last != 9 {
		t.Fatalf("while apply is behind, the log ends at %d", last)
	}
	// The entries that are not committed still exceed the bound.
	s.turn(t, "published 5")
	s.turn(t, next)
	if first, last := s.core.log.offset+1, s.core.log.last(); first != 6 || last != 10 {
		t.Errorf("the log holds entries %d to %d", first, last)
	}
}
