package pages

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"troupe/actors"
)

const (
	// stallMin is the delay from which a kind of actor counts as stalled. The delay is a message's wait in the mailbox, or
	// the duration of a turn, in which the actor handles one batch of messages. Package actors uses the same threshold to
	// report a running turn as stuck.
	stallMin       = time.Second
	stallsShownMax = 4
)

// timelineView shows the queue depths and delays of every kind of actor over the last ten minutes.
type timelineView struct {
	PeriodSeconds float64 `json:"period_seconds"`
	// Stalls is sorted with the longest stall first. Kinds has the periods of each kind, oldest first.
	Stalls []stallView             `json:"stalls"`
	Kinds  map[string][]periodView `json:"kinds"`
	// Pauses are the times at which the whole process did not run, longest first.
	Pauses []pauseView `json:"pauses"`
}

// pauseView is an actors.ProcessPause.
type pauseView struct {
	Seconds float64 `json:"seconds"`
	lastSeen
}

type lastSeen struct {
	Until      time.Time `json:"until"`
	AgoSeconds float64   `json:"ago_seconds"`
}

// periodView is an actors.Period.
type periodView struct {
	Start time.Time `json:"start"`
	Depth int       `json:"depth"`
	Wait  float64   `json:"wait_seconds"`
	Turn  float64   `json:"turn_seconds"`
}

// delay returns the period's longest mailbox wait or turn. A turn counts as a wait too, because the messages that are
// handled in it wait for its end.
func (p periodView) delay() float64 { return max(p.Wait, p.Turn) }

// stallView is a series of consecutive sampling periods (actors.PeriodLength) in which a kind of actor had a delay of
// at least stallMin, in its mailbox or in handling its messages. Seconds and Depth are the maximum delay and queue
// depth in those periods.
type stallView struct {
	Kind    string  `json:"kind"`
	Seconds float64 `json:"seconds"`
	Depth   int     `json:"depth"`
	// lastSeen is the end of the stall's last period, or the current time if that period is still running.
	lastSeen
}

func viewTimeline(picture *actors.Picture) *timelineView {
	v := &timelineView{actors.PeriodLength.Seconds(), []stallView{}, map[string][]periodView{}, []pauseView{}}
	for _, p := range picture.Pauses {
		ago := picture.At.Sub(p.Ended)
		v.Pauses = append(v.Pauses, pauseView{p.Length.Round(100 * time.Millisecond).Seconds(),
			lastSeen{picture.At.Add(-ago), ago.Round(time.Second).Seconds()}})
	}
	slices.SortStableFunc(v.Pauses, func(a, b pauseView) int { return cmp.Compare(b.Seconds, a.Seconds) })
	for _, k := range picture.Kinds {
		periods := make([]periodView, len(k.History))
		for i, p := range k.History {
			periods[i] = periodView{p.Start, p.Depth, p.Wait.Seconds(), p.Turn.Seconds()}
			if periods[i].delay() < stallMin.Seconds() {
				continue
			}
			if i == 0 || periods[i-1].delay() < stallMin.Seconds() {
				v.Stalls = append(v.Stalls, stallView{Kind: k.Kind})
			}
			s, ago := &v.Stalls[len(v.Stalls)-1], max(picture.At.Sub(p.Start)-actors.PeriodLength, 0)
			s.Seconds, s.Depth = max(s.Seconds, periods[i].delay()), max(s.Depth, p.Depth)
			s.Until, s.AgoSeconds = picture.At.Add(-ago), ago.Round(time.Second).Seconds()
		}
		v.Kinds[k.Kind] = periods
	}
	slices.SortStableFunc(v.Stalls, func(a, b stallView) int { return cmp.Compare(b.Seconds, a.Seconds) })
	return v
}

// Longest returns the longest few stalls, which the text and HTML pages show.
func (v *timelineView) Longest() []stallView { return v.Stalls[:min(len(v.Stalls), stallsShownMax)] }

// LongestPauses returns the longest few process pauses, which the text and HTML pages show.
func (v *timelineView) LongestPauses() []pauseView {
	return v.Pauses[:min(len(v.Pauses), stallsShownMax)]
}

// Span returns a phrase for the time that the timeline covers. The timeline has nothing from before the last restart.
func (v *timelineView) Span() string {
	for _, periods := range v.Kinds {
		if time.Duration(len(periods))*actors.PeriodLength >= 10*time.Minute {
			return "in the last ten minutes"
		}
	}
	return "since this member started"
}

// When returns a phrase for the time at which the stall or the pause was last seen.
func (s lastSeen) When() string {
	if s.AgoSeconds == 0 {
		return "just now"
	}
	return formatSeconds(s.AgoSeconds) + " ago, at about " + s.Until.UTC().Format(time.TimeOnly) + " UTC"
}

func (v *timelineView) writeText(w io.Writer) {
	for _, p := range v.LongestPauses() {
		_, _ = fmt.Fprintf(w, "the process was paused for %s, %s\n", formatSeconds(p.Seconds), p.When())
	}
	for _, s := range v.Longest() {
		_, _ = fmt.Fprintf(w, "%s stalled for %s, %s; %d queued\n", s.Kind, formatSeconds(s.Seconds), s.When(), s.Depth)
	}
}
