package raftcore

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/raftactor/internal/placement"
)

// newFollower returns member 1 of three in term 2, with placement on.
func newFollower(t *testing.T, priority uint16) *Core {
	t.Helper()
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 2, 1, 1, 1, 0, 70, false)
	s.core.cfg.Placement = PlacementConfig{TickInterval: 100 * time.Millisecond, Priority: priority}
	s.core.Advance()
	return s.core
}

func noted(kind raftpb.MessageType, from, term uint64, n placement.Note) *Receive {
	m := &raftpb.Message{Type: &kind, From: &from, To: new(uint64(1)), Term: &term}
	n.Attach(m)
	return &Receive{m}
}

// notesTo runs a turn, and returns the notes of the heartbeat responses to a member.
func notesTo(c *Core, to uint64, messages ...Message) (notes []placement.Note) {
	for _, m := range messages {
		c.Handle(m)
	}
	for _, e := range c.Advance() {
		send, _ := e.(SendPeers)
		for _, m := range send.Messages {
			if m.GetTo() == to && m.GetType() == raftpb.MsgHeartbeatResp {
				notes = append(notes, placement.NoteOf(m))
			}
		}
	}
	return notes
}

func wantNotes(t *testing.T, got []placement.Note, want ...placement.Note) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestLinkCheck_AFollowerWithoutPrioritySaysNothing(t *testing.T) {
	c := newFollower(t, 0)
	wantNotes(t, notesTo(c, 2, noted(raftpb.MsgHeartbeat, 2, 2, placement.Note{})), placement.Note{})
	wantNotes(t, notesTo(c, 3, &Tick{1}))
}

func TestLinkCheck_AFollowerReportsWhoAnswersItsPings(t *testing.T) {
	c := newFollower(t, 7)
	ask := func() *Receive { return noted(raftpb.MsgHeartbeat, 2, 2, placement.Note{Kind: placement.LinkCheck}) }
	notesTo(c, 2, ask())
	wantNotes(t, notesTo(c, 3, &Tick{1}), placement.Note{Kind: placement.Ping})
	report := placement.Note{Kind: placement.LinkCheck, Priority: 7, Ready: true,
		Voters: placement.Fingerprint(c.voterIDs()), Responsive: 0b100, Connected: 0b110}
	wantNotes(t, notesTo(c, 2, noted(raftpb.MsgHeartbeatResp, 3, 2, placement.Note{Kind: placement.Pong}), ask()), report)
	for range 11 {
		notesTo(c, 2, &Tick{1}, ask())
	}
	report.Responsive = 0
	wantNotes(t, notesTo(c, 2, ask()), report)
}

func TestLinkCheck_APongSaysWhetherTheMemberHasClients(t *testing.T) {
	c := newFollower(t, 0)
	var calls uint64
	var open int64
	c.cfg.Placement.Clients = func() (uint64, int64) { return calls, open }
	wantAfter := func(ticks int, want placement.Load) {
		t.Helper()
		notesTo(c, 3, &Tick{ticks})
		wantNotes(t, notesTo(c, 3, noted(raftpb.MsgHeartbeatResp, 3, 2, placement.Note{Kind: placement.Ping})),
			placement.Note{Kind: placement.Pong, Load: want})
	}
	wantAfter(1, placement.Load{Known: true})
	calls, open = 2, 1
	wantAfter(1, placement.Load{Known: true, Open: true, Calls: 2})
	wantAfter(50, placement.Load{Known: true, Open: true})
	open = 0
	wantAfter(1, placement.Load{Known: true})
}

func TestLinkCheck_AVoterIsUnusedOnlyIfItSaysSo(t *testing.T) {
	for load, want := range map[placement.Load]placement.Set{
		{}: 0, {Known: true}: 0b100, {Known: true, Open: true}: 0, {Known: true, Calls: 1}: 0,
	} {
		c := newFollower(t, 0)
		ask := func() *Receive { return noted(raftpb.MsgHeartbeat, 2, 2, placement.Note{Kind: placement.LinkCheck}) }
		response := noted(raftpb.MsgHeartbeatResp, 3, 2, placement.Note{Kind: placement.Pong, Load: load})
		notesTo(c, 2, ask())
		if got := notesTo(c, 2, response, ask()); len(got) != 1 || got[0].Unused != want {
			t.Errorf("%+v is reported as %+v", load, got)
		}
	}
}

func TestLinkCheck_RaftDoesNotSeeAPing(t *testing.T) {
	c := newFollower(t, 0)
	wantNotes(t, notesTo(c, 3, noted(raftpb.MsgHeartbeatResp, 3, 9, placement.Note{Kind: placement.Ping})),
		placement.Note{Kind: placement.Pong})
	if c.term != 2 || c.heard(3) {
		t.Errorf("term %d, heard %t", c.term, c.heard(3))
	}
}

func TestLinkCheck_ThePauseReachesTheNextLeader(t *testing.T) {
	c := newFollower(t, 0)
	notesTo(c, 2, noted(raftpb.MsgHeartbeat, 2, 2, placement.Note{Kind: placement.Plain, PauseSeconds: 40}))
	if left := c.placer.pause.Left(c.uptime()); left != 40*time.Second {
		t.Errorf("%v are left", left)
	}
	c.cfg.Placement.Serving = func() bool { return false }
	wantNotes(t, notesTo(c, 3, noted(raftpb.MsgHeartbeat, 3, 3, placement.Note{})),
		placement.Note{Kind: placement.Plain, PauseSeconds: 40})
}

func TestOthersMayHaveQuorum_NotWhileOneOfThreeIsDown(t *testing.T) {
	s := &coreScript{}
	s.begin(t, []uint64{1, 2, 3}, 2, 1, 1, 1, 0, 70, false)
	s.core.cfg.HasTransport = true
	before := s.core.OthersMayHaveQuorum()
	s.core.Handle(&PeerDown{ID: 3})
	s.turn(t, "tick 1")
	during := s.core.OthersMayHaveQuorum()
	s.turn(t, "reached 3=1", "tick 1")
	if after := s.core.OthersMayHaveQuorum(); !before || during || !after {
		t.Errorf("before %t, while it is down %t, afterwards %t", before, during, after)
	}
}
