package doctor

import (
	"fmt"
	"strings"
	"testing"
)

func TestDiagnose_NotesPrioritiesThatDiffer(t *testing.T) {
	for priorities, want := range map[[3]int]string{
		{5, 5, 5}: "",
		{9, 0, 0}: "--leader-priority is 0 on m1, m2; 9 on m0\n",
		{0, 0, 9}: "--leader-priority is 0 on m0, m1; 9 on m2; /debug/cluster says why m0 still leads\n",
	} {
		f := cluster(t, 3, 3)
		for i, m := range f.members {
			m.publish(t, fmt.Sprint(priorityMetric, " ", priorities[i]))
		}
		out := text(diagnose(f, testLimits))
		if !strings.Contains(out, want) || want == "" && strings.Contains(out, "priority") {
			t.Errorf("%v: want %q in:\n%s", priorities, want, out)
		}
	}
}
