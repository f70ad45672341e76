package times

import "time"

// exactSpanMax is the longest Span, the period in which a revision may have been written, that is shown as a single
// time. That time is the span's middle, rounded to a second, and so is wrong by less than 3 s.
const exactSpanMax = 4 * time.Second

// Span is the period in which a revision was written. An unknown bound is zero.
type Span struct {
	NotBefore time.Time `json:"not_before,omitzero"`
	NotAfter  time.Time `json:"not_after,omitzero"`
}

// Exact reports whether the span is short enough to be shown as one time.
func (s Span) Exact() bool {
	return !s.NotBefore.IsZero() && s.NotAfter.Sub(s.NotBefore) <= exactSpanMax
}

// Unknown reports whether the revision may be of any age, as after a restart of all members.
func (s Span) Unknown() bool { return s.NotBefore.IsZero() }

// Text formats the span in the time zone of now. It omits the date if the whole span lies on the same day as now.
func (s Span) Text(now time.Time) string {
	if s.NotAfter.IsZero() {
		return "unknown"
	}
	earliest := s.NotBefore.In(now.Location())
	latest := s.NotAfter.In(now.Location()).Add(time.Second - 1) // round up, because formatting rounds down
	switch {
	case s.NotBefore.IsZero():
		return "before " + clock(latest, now)
	case s.Exact():
		return clock(earliest.Add(s.NotAfter.Sub(s.NotBefore)/2).Round(time.Second), now)
	}
	return clock(earliest, now) + " to " + clock(latest, earliest)
}

// clock formats t, and includes the date only if it differs from the date of other.
func clock(t, other time.Time) string {
	if t.Format(time.DateOnly) == other.Format(time.DateOnly) {
		return t.Format(time.TimeOnly)
	}
	return t.Format(time.DateTime)
}
