package times

import "time"

// exactSpanMax is the longest span that is shown as one time. Its middle, rounded to a second, is off by less than 3 s.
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

// Text shows the span in the zone of now. It leaves out the date if the whole span lies on that day.
func (s Span) Text(now time.Time) string {
	if s.NotAfter.IsZero() {
		return "unknown"
	}
	earliest := s.NotBefore.In(now.Location())
	latest := s.NotAfter.In(now.Location()).Add(time.Second - 1) // formatting rounds down
	switch {
	case s.NotBefore.IsZero():
		return "before " + clock(latest, now)
	case s.Exact():
		return clock(earliest.Add(s.NotAfter.Sub(s.NotBefore)/2).Round(time.Second), now)
	}
	return clock(earliest, now) + " to " + clock(latest, earliest)
}

// clock formats a time, with its date unless that is the same as the other's.
func clock(t, other time.Time) string {
	if t.Format(time.DateOnly) == other.Format(time.DateOnly) {
		return t.Format(time.TimeOnly)
	}
	return t.Format(time.DateTime)
}
