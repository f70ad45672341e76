package doctor

import (
	"strings"
	"testing"
)

func TestDiagnose_SaysWhereALagBegins(t *testing.T) {
	for want, change := range map[string]func(*member){
		"check its link to the leader": func(m *member) {
			m.state.committed = 100
			m.publish(t, histogram(fsyncs, 50, 1000))
		},
		"slow to apply": func(*member) {},
		"Its disk is slow": func(m *member) {
			m.publish(t, strings.ReplaceAll(histogram(fsyncs, 9, 20), "0.064", "0.512"))
		},
	} {
		f := cluster(t, 3, 3)
		m := f.members[2]
		m.state.applied = 100
		m.readError = "timed out"
		change(m)
		if r := diagnose(f, testLimits); !strings.Contains(r.Findings[0].Fix, want) || strings.Count(text(r), want) != 2 {
			t.Errorf("want %q first, and for the lag:\n%s", want, text(r))
		}
	}
}
