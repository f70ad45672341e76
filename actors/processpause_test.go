package actors

import (
	"runtime"
	"testing"
	"time"
)

// jumpingClock runs the last function that it was given, as late as the test says.
type jumpingClock struct {
	now time.Time
	due func()
}

func (c *jumpingClock) Now() time.Time { return c.now }

func (c *jumpingClock) AfterFunc(_ time.Duration, f func()) func() bool {
	c.due = f
	return func() bool { return true }
}

func TestPauses_AreLateTimersWithoutCPU(t *testing.T) {
	clock := &jumpingClock{now: time.Unix(1000, 0)}
	s := NewSystem(Config{Clock: clock})
	var used time.Duration
	var noted []ProcessPause
	defer s.WatchPauses(func() time.Duration { return used }, func(p ProcessPause) { noted = append(noted, p) })()
	processors := time.Duration(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		name       string
		late, busy time.Duration
		pauses     int
	}{
		{"on time", pauseProbe, 0, 0},
		{"a little late", time.Second, 0, 0},
		{"busy with its own load", 5 * time.Second, 5 * time.Second * processors, 0},
		{"stopped while idle", 5 * time.Second, 0, 1},
		{"stopped under load", 5 * time.Second, pauseProbe * processors, 2},
	} {
		clock.now = clock.now.Add(c.late)
		used += c.busy
		if clock.due(); len(noted) != c.pauses || len(s.Picture(0).Pauses) != c.pauses {
			t.Fatalf("%s: %v were noted, and %v are shown", c.name, noted, s.Pauses())
		}
	}
	if (noted[0].Length - 5*time.Second).Abs() > pauseProbe/2 {
		t.Errorf("a pause of 5 s lasts %v", noted[0].Length)
	}
	if clock.now = clock.now.Add(11 * time.Minute); len(s.Pauses()) > 0 {
		t.Errorf("%v are shown after ten minutes", s.Pauses())
	}
}

func TestPauses_BlameNoActor(t *testing.T) {
	period := time.Unix(1000, 0)
	for name, c := range map[string]struct{ delay, ended, want time.Duration }{
		"a turn that the pause has met":     {5 * time.Second, time.Second, 0},
		"a slow disk as well":               {9 * time.Second, -time.Second, 4 * time.Second},
		"a shorter stall beside the pause":  {2 * time.Second, time.Second, 2 * time.Second},
		"a stall after the pause has ended": {6 * time.Second, -time.Minute, 6 * time.Second},
		"a stall before it":                 {6 * time.Second, time.Minute, 6 * time.Second},
	} {
		if got := withoutPauses(c.delay, period, []ProcessPause{{period.Add(c.ended), 5 * time.Second}}); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestPauses_MakeNoRunningTurnOld(t *testing.T) {
	clock := &jumpingClock{now: time.Unix(1000, 0)}
	s := NewSystem(Config{Clock: clock})
	defer s.WatchPauses(func() time.Duration { return 0 }, func(ProcessPause) {})()
	began := s.now()
	expect := func(when string, since int64, want time.Duration) {
		t.Helper()
		if age := time.Duration(s.now() - s.skipPauses(since)); (age - want).Abs() > pauseProbe {
			t.Errorf("%s, the turn is %v old, want %v", when, age, want)
		}
	}
	clock.now = clock.now.Add(5 * time.Second)
	expect("before the probe", began, 0)
	clock.due()
	expect("after the probe", began, 0)
	resumed := s.now()
	for range 10 {
		clock.now = clock.now.Add(pauseProbe)
		clock.due()
	}
	expect("if it still runs", began, 10*pauseProbe)
	expect("if it began after the pause", resumed, 10*pauseProbe)
}
