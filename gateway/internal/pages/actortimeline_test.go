package pages

import "testing"

func TestTimeline_DoesNotVouchForTheTimeBeforeAStart(t *testing.T) {
	for periods, want := range map[int]string{1: "since this member started", 120: "in the last ten minutes"} {
		v := timelineView{Kinds: map[string][]periodView{"raft": make([]periodView, periods)}}
		if got := v.Span(); got != want {
			t.Errorf("%d periods: %q, want %q", periods, got, want)
		}
	}
}
