package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDiagnose_ReportsOnlyRecentPauses(t *testing.T) {
	for page, want := range map[string]outcome{
		"etcd_server_has_leader 1": notApplicable,
		"troupe_process_pauses_total 3\ntroupe_process_longest_pause_seconds 0":    passed,
		"troupe_process_pauses_total 3\ntroupe_process_longest_pause_seconds 5.02": failed,
	} {
		f := cluster(t, 3, 3)
		f.members[2].publish(t, page)
		r := diagnose(f, testLimits)
		named := strings.Contains(text(r), "WARNING [pauses] m2: its process was paused for 5.0s")
		if !slices.Contains(r.checksWith(want), "pauses") || named != (want == failed) {
			t.Errorf("%s: want %s in\n%s", page, want, text(r))
		}
		if r := diagnose(f, limits{pause: time.Minute}); slices.Contains(r.checksWith(failed), "pauses") {
			t.Errorf("%s: a pause below --max-pause is a finding", page)
		}
	}
}
