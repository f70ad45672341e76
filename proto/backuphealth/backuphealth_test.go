package backuphealth

import (
	"testing"
	"time"
)

func TestSummarize(t *testing.T) {
	at := func(name string, revision int64, age time.Duration, writer bool) Member {
		return Member{name, Report{Restorable: true, Revision: revision, Age: age, FlushInterval: 3 * time.Second,
			Writer: writer, CheckAge: age + time.Minute}}
	}
	waiting := func(age time.Duration) Member { return Member{"w", Report{Age: age, Writer: true}} }
	afterGap := func(age time.Duration) Member { return Member{"g", Report{Revision: 9, Age: age}} }
	slow := at("a", 9, 20*time.Minute, false)
	slow.FlushInterval = 10 * time.Minute
	for name, c := range map[string]struct {
		a, b  Member
		want  string
		stale bool
	}{
		"lagging standby": {at("a", 9, 2*time.Second, true), at("b", 5, time.Hour, false),
			"reached revision 9, 2s ago (written by a)", false},
		"former writer of an idle cluster": {at("a", 9, time.Hour, true), at("b", 9, time.Second, true),
			"reached revision 9, 1s ago (written by b)", false},
		"writer does not report": {at("a", 8, 9*time.Second, true), at("b", 9, time.Second, false),
			"reached revision 9, 1s ago", false},
		"at the limit": {at("a", 9, 69*time.Second, false), waiting(3 * time.Hour),
			"reached revision 9, 1m9s ago", false},
		"a restart hides nothing": {at("a", 9, 70*time.Second, true), waiting(time.Second),
			"reached revision 9, 1m10s ago (written by a)", true},
		"long flush interval": {slow, slow, "reached revision 9, 20m0s ago", false},
		"short gap":           {afterGap(time.Second), waiting(0), "no complete base is known yet, after 1s", false},
		"long gap":            {afterGap(time.Hour), waiting(0), "no complete base is known yet, after 1h0m0s", true},
		"first base":          {waiting(time.Hour), waiting(0), "no complete base is known yet, after 1h0m0s", false},
		"first base overdue":  {waiting(3 * time.Hour), waiting(0), "no complete base is known yet, after 3h0m0s", true},
	} {
		for _, members := range [][]Member{{c.a, c.b}, {c.b, c.a}} {
			s, want := Summarize(members), c.want
			if s.Restorable {
				want += "; last found complete " + (s.Age + time.Minute).String() + " ago"
			}
			if s.String() != want || s.Stale != c.stale {
				t.Errorf("%s: %q, stale %t; want %q, %t", name, s, s.Stale, want, c.stale)
			}
		}
	}
}
