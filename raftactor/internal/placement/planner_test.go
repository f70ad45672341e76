package placement

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

const election = 10

// whole is the view of leader 1 during a link check in which everybody reaches everybody.
func whole(size int) *View {
	v := &View{Term: 2, Self: 1}
	for id := range proto.MemberID(size) {
		v.Voters = append(v.Voters, id+1)
	}
	for _, id := range v.Voters[1:] {
		others := Set(1<<size-1) &^ Set(0).With(int(id-1))
		v.Followers = append(v.Followers, Follower{ID: id, Heard: true, Connected: true, Sound: true, CaughtUp: true,
			Report: Note{Kind: LinkCheck, Ready: true, Links: Links{Fingerprint(v.Voters), others &^ 1, others, 0}}})
	}
	return v
}

func (v *View) at(id int) *Follower { return &v.Followers[id-2] }

// cut ends the pongs between two followers. Their connections stay open.
func (v *View) cut(a, b int) {
	v.at(a).Report.Responsive &^= Set(0).With(b - 1)
	v.at(b).Report.Responsive &^= Set(0).With(a - 1)
}

// silence makes a follower one that sends no notes, like etcd.
func (v *View) silence(id int) {
	for _, f := range v.Followers {
		v.cut(id, int(f.ID))
	}
	v.at(id).Report = Note{}
}

// run ticks until a transfer is due, and returns the last plan and the number of ticks.
func run(p *Planner, v *View, limit int) (plan Plan, ticks int) {
	for ticks < limit && !plan.Due() {
		plan = p.Tick(1, v)
		ticks++
	}
	return plan, ticks
}

type decision struct {
	name   string
	size   int
	change func(*View)
	want   proto.Placement
}

func decisions() []decision {
	reach := func(id proto.MemberID) proto.Placement {
		return proto.Placement{Preferred: id, Reason: proto.ReasonReach}
	}
	priority := func(id proto.MemberID, blocker proto.PlacementBlocker) proto.Placement {
		return proto.Placement{Preferred: id, Reason: proto.ReasonPriority, Blocker: blocker}
	}
	prefer2 := func(change func(*View)) func(*View) {
		return func(v *View) { v.at(2).Report.Priority = 5; change(v) }
	}
	var stay proto.Placement
	return []decision{
		{"whole", 3, func(*View) {}, stay},
		{"cut link", 3, func(v *View) { v.at(3).Heard = false }, reach(2)},
		{"dead member", 3, func(v *View) { v.at(3).Heard = false; v.cut(2, 3) }, stay},
		{"blocked inbound port", 3, func(v *View) { v.at(3).Connected = false }, stay},
		{"cut between followers", 3, func(v *View) { v.cut(2, 3) }, stay},
		{"cut link, the third is etcd", 3, func(v *View) { v.at(3).Heard = false; v.silence(2) }, stay},
		{"dead etcd whose connection is open", 3, func(v *View) { v.at(3).Heard = false; v.silence(3) }, stay},
		{"cut link, the third is full", 3, func(v *View) { v.at(3).Heard, v.at(2).Sound = false, false }, stay},
		{"cut link, another list of voters", 3, func(v *View) { v.at(3).Heard = false; v.at(2).Report.Voters++ }, stay},
		{"reach outranks priority", 3, func(v *View) { v.Priority, v.at(3).Heard = 9, false }, reach(2)},
		{"the most reach wins", 5, prefer2(func(v *View) {
			v.at(4).Heard, v.at(5).Heard = false, false
			v.cut(2, 5)
		}), reach(3)},
		{"priority breaks a tie of reach", 5, func(v *View) { v.at(5).Heard, v.at(3).Report.Priority = false, 1 }, reach(3)},
		{"one gained and one lost", 5, func(v *View) {
			v.at(5).Heard = false
			v.cut(2, 3)
			v.cut(3, 4)
		}, stay},
		{"priority", 3, prefer2(func(*View) {}), priority(2, "")},
		{"equal priority", 3, prefer2(func(v *View) { v.Priority = 5 }), stay},
		{"highest priority", 3, prefer2(func(v *View) { v.at(3).Report.Priority = 6 }), priority(3, "")},
		{"highest healthy priority", 3, prefer2(func(v *View) {
			v.at(3).Report.Priority, v.at(3).Sound = 6, false
		}), priority(2, "")},
		{"priority beside a dead member", 3, prefer2(func(v *View) { v.at(3).Heard = false; v.cut(2, 3) }), priority(2, "")},
		{"priority beside etcd", 3, prefer2(func(v *View) { v.silence(3) }), priority(2, "")},
		{"preferred is cut from etcd", 3, prefer2(func(v *View) {
			v.silence(3)
			v.at(2).Report.Connected = 1
		}), priority(2, proto.BlockerLinks)},
		{"preferred is cut", 3, prefer2(func(v *View) { v.cut(2, 3) }), priority(2, proto.BlockerLinks)},
		{"preferred is silent", 3, prefer2(func(v *View) { v.at(2).Heard = false; v.cut(2, 3) }),
			priority(2, proto.BlockerUnreachable)},
		{"preferred accepts no connection", 3, prefer2(func(v *View) { v.at(2).Connected = false }),
			priority(2, proto.BlockerUnreachable)},
		{"a follower cannot dial the preferred", 3, prefer2(func(v *View) { v.at(3).Report.Connected = 1 }),
			priority(2, proto.BlockerLinks)},
		{"preferred is full", 3, prefer2(func(v *View) { v.at(2).Sound = false }), priority(2, proto.BlockerDisk)},
		{"preferred lags", 3, prefer2(func(v *View) { v.at(2).CaughtUp = false }), priority(2, proto.BlockerBehind)},
		{"preferred stops", 3, prefer2(func(v *View) { v.at(2).Report.Ready = false }), priority(2, proto.BlockerUnready)},
		{"busy leader", 3, prefer2(func(v *View) { v.Busy = true }), priority(2, proto.BlockerObserving)},
		{"pause", 3, func(v *View) { v.at(3).Heard, v.PauseSeconds = false, 7 },
			proto.Placement{Preferred: 2, Reason: proto.ReasonReach, Blocker: proto.BlockerPause, PauseSeconds: 7}},
	}
}

func TestPlanner_Decisions(t *testing.T) {
	for _, c := range decisions() {
		t.Run(c.name, func(t *testing.T) {
			v := whole(c.size)
			c.change(v)
			plan, ticks := run(New(election), v, 100*election)
			if plan.Placement != c.want {
				t.Fatalf("got %+v, want %+v", plan.Placement, c.want)
			}
			stable := map[proto.PlacementReason]int{proto.ReasonReach: 3 * election, proto.ReasonPriority: 10 * election}
			if plan.Due() && ticks != stable[plan.Reason] {
				t.Errorf("due after %d ticks", ticks)
			}
		})
	}
}

func TestPlanner_ABreakRestartsTheObservation(t *testing.T) {
	for name, interrupt := range map[string]func(*Planner, View){
		"the link works":  func(p *Planner, _ View) { p.Tick(1, whole(3)) },
		"another term":    func(p *Planner, v View) { v.Term++; p.Tick(1, &v) },
		"other voters":    func(p *Planner, _ View) { p.Tick(1, whole(5)) },
		"nobody is heard": func(p *Planner, v View) { v.Followers = []Follower{{ID: 2}, {ID: 3}}; p.Tick(1, &v) },
	} {
		p, v := New(election), whole(3)
		v.at(3).Heard = false
		run(p, v, 3*election-1)
		interrupt(p, *v)
		if _, ticks := run(p, v, 100); ticks != 3*election {
			t.Errorf("%s: due after %d ticks", name, ticks)
		}
	}
}

func TestPlanner_ALateTickIsNoObservation(t *testing.T) {
	v := whole(3)
	v.at(3).Heard = false
	if plan := New(election).Tick(100*election, v); plan.Due() {
		t.Errorf("%+v", plan)
	}
}

func TestPlanner_ChecksLinksOnlyWhenItMayMatter(t *testing.T) {
	p, v := New(election), whole(3)
	v.Priority, v.at(2).Report.Priority, v.at(3).Report.Priority = 4, 4, 4
	if plan, _ := run(p, v, 2*election); plan.LinkCheck {
		t.Error("a link check with equal priorities and a whole network")
	}
	if v.at(3).Heard = false; !p.Tick(1, v).LinkCheck {
		t.Error("no link check although a voter is silent")
	}
	if v.at(3).Heard, v.at(3).Report.Priority = true, 3; !p.Tick(1, v).LinkCheck {
		t.Error("no link check although priorities differ")
	}
}

func TestPlanner_RanksSuccessors(t *testing.T) {
	p, v := New(election), whole(5)
	v.Priority, v.at(2).Report.Priority, v.at(3).Report.Priority, v.at(4).Report.Priority = 9, 5, 6, 7
	v.at(3).CaughtUp, v.at(4).Report.Ready = false, false
	p.Tick(1, v)
	wantOrder := func(want ...proto.MemberID) {
		t.Helper()
		var got []proto.MemberID
		for range want {
			got = append(got, p.Successor(v, func(f Follower) bool { return !slices.Contains(got, f.ID) }))
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	wantOrder(2, 5, 4, 3)

	v = whole(5)
	v.Tried = 3
	wantOrder(4, 5, 2, 3)
	v.at(2).Match++
	wantOrder(2, 4, 5, 3)
	v.at(2).Connected = false
	v.at(4).Sound, v.at(4).Report.Kind = false, LogOnly
	v.at(5).Sound = false
	wantOrder(3, 5, 4, 0)
	v.at(3).Sound, v.at(3).Report.Kind, v.at(3).Report.Priority = false, LogOnly, 100
	wantOrder(5, 4, 3)
}

func TestPause_IsPassedOnAndStillEnds(t *testing.T) {
	const delay = 700 * time.Millisecond
	var first, second Pause
	first.Begin(0)
	now := 20 * time.Second
	for ; first.Left(now) > 0 || second.Left(now) > 0; now += delay {
		toSecond, toFirst := first.Seconds(now), second.Seconds(now)
		second.Adopt(now+delay, toSecond)
		first.Adopt(now+delay, toFirst)
		if now < time.Minute && second.Left(now) < time.Minute-now || now > 70*time.Second {
			t.Fatalf("at %v, %v and %v are left", now, first.Left(now), second.Left(now))
		}
	}
}

func TestNote_SurvivesAMessage(t *testing.T) {
	for _, n := range []Note{{}, {Kind: Pong}, {Kind: Pong, Load: Load{Known: true}},
		{LinkCheck, 255, 65535, true, Links{1<<32 - 1, 1<<31 | 1, 1<<31 | 2, 1<<31 | 4}, Load{true, true, CallsMax}}} {
		var m raftpb.Message
		if n.Attach(&m); NoteOf(&m) != n {
			t.Errorf("%+v became %+v", n, NoteOf(&m))
		}
	}
}
