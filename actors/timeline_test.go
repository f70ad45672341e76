package actors_test

import (
	"testing"
	"time"

	"troupe/actors"
)

func TestHistory_KeepsAStallForTenMinutes(t *testing.T) {
	s := newStage(t, 1)
	ref := s.spawn(actors.Spec[*note]{Name: "disk", Policy: actors.Reject[*note](bound(8)),
		Behavior: func() actors.Behavior[*note] { return new(script) }})
	for range 70 {
		tell(t, ref, actors.Normal, asked(0, 0), nil)
		s.run()
	}
	began, stall := s.clock.Now(), asked(0, 0)
	check := func(when string, periodsAgo int, want actors.Period) {
		t.Helper()
		history := s.sys.Picture(0).Kinds[0].History
		got := history[len(history)-1-periodsAgo]
		want.Start = got.Start
		if got != want || len(history) > 120 {
			t.Errorf("%s: %+v in %d periods, want %+v", when, got, len(history), want)
		}
		if busy := s.sys.BusyBetween("disk", began.Add(2*time.Second), s.clock.Now()); busy != 4*time.Second {
			t.Errorf("%s: busy for %v", when, busy)
		}
	}
	stall.do = func(actors.Self[*note]) {
		s.clock.Advance(time.Second)
		for range 3 {
			tell(t, ref, actors.Normal, asked(0, 0), nil)
		}
		s.clock.Advance(5 * time.Second)
		check("during the stall", 0, actors.Period{Depth: 3, Turn: 6 * time.Second})
	}
	tell(t, ref, actors.Normal, stall, nil)
	s.run()
	recorded := actors.Period{Depth: 3, Wait: 5 * time.Second, Turn: 6 * time.Second}
	s.clock.Advance(time.Minute)
	check("after a minute", 12, recorded)
	s.clock.Advance(9*time.Minute - actors.PeriodLength)
	check("as the oldest period", 119, recorded)
	s.clock.Advance(actors.PeriodLength)
	check("after ten minutes", 0, actors.Period{})
	tell(t, ref, actors.Normal, asked(0, 0), nil)
	s.run()
	check("in the same cell", 0, actors.Period{Depth: 1})
}
