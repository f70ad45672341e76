package placement

import (
	"testing"

	"troupe/proto"
)

// busyAndCut is the view of a leader with 50 calls that misses the last voter, which has no clients.
func busyAndCut(size int) *View {
	v := whole(size)
	v.Calls, v.at(size).Heard = 50, false
	for i := range v.Followers {
		r := &v.Followers[i].Report
		r.Load.Known, r.Unused = true, r.Responsive
	}
	return v
}

func TestPlanner_StaysOnlyForItsOwnClients(t *testing.T) {
	stay := proto.Placement{Preferred: 2, Reason: proto.ReasonReach, Blocker: proto.BlockerClients}
	to := func(id proto.MemberID) proto.Placement {
		return proto.Placement{Preferred: id, Reason: proto.ReasonReach}
	}
	for _, c := range []decision{
		{"nothing changes", 3, func(*View) {}, stay},
		{"the cut-off voter has clients, or does not say", 3, func(v *View) { v.at(2).Report.Unused = 0 }, to(2)},
		{"idle", 3, func(v *View) { v.Calls = 4 }, to(2)},
		{"barely busy", 3, func(v *View) { v.Calls = 5 }, stay},
		{"a follower has fewer calls", 3, func(v *View) { v.at(2).Report.Load.Calls = 49 }, stay},
		{"a follower has as many", 3, func(v *View) { v.at(2).Report.Load.Calls = 50 }, to(2)},
		{"the others together have as many", 5, func(v *View) {
			v.at(3).Report.Load.Calls, v.at(4).Report.Load.Calls, v.Forwarded = 20, 20, 10
		}, to(2)},
		{"the cut-off voter's last report is old", 3, func(v *View) { v.at(3).Report.Load.Calls = 99 }, stay},
		{"a voter that the leader reaches has clients", 5, func(v *View) { v.at(2).Report.Unused &^= 0b100 }, stay},
		{"only one candidate reaches the clients", 5, func(v *View) {
			v.at(4).Heard = false
			v.cut(2, 4)
			v.cut(3, 5)
			v.at(3).Report.Unused = 0
		}, to(3)},
		{"another candidate hears of the clients first", 5, func(v *View) { v.at(4).Report.Unused = 0 }, to(2)},
		{"a higher priority", 3, func(v *View) { v.at(2).Report.Priority = 1 }, to(2)},
	} {
		t.Run(c.name, func(t *testing.T) {
			p, v := New(election), busyAndCut(c.size)
			if plan, _ := run(p, v, 100*election); plan.Placement != stay {
				t.Fatalf("before the change: %+v", plan.Placement)
			}
			c.change(v)
			if plan := p.Tick(1, v); plan.Placement != c.want || !plan.LinkCheck {
				t.Errorf("got %+v, want %+v", plan, c.want)
			}
		})
	}
}

func TestWindow_ForgetsACallAfterFiveElectionTimeouts(t *testing.T) {
	var w Window
	w.Observe(0, election, 7)
	for now := 1; now < 10*election; now++ {
		if got := w.Observe(now, election, 8); (got == 1) != (now <= 5*election) || got > 1 {
			t.Fatalf("%d calls at tick %d", got, now)
		}
	}
}
