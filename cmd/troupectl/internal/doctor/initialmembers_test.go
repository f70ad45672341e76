package doctor

import (
	"strings"
	"testing"
)

func TestDiagnose_NamesMembersThatWouldBootstrapAClusterWithoutItsUsers(t *testing.T) {
	f := cluster(t, 3, 3)
	for i, bootstraps := range []string{"1", "0", "1"} {
		f.members[i].publish(t, "troupe_founds_if_empty "+bootstraps)
	}
	if r := diagnose(f, testLimits); len(r.Findings) > 0 {
		t.Errorf("without users:\n%s", text(r))
	}
	f.members[2].hasUsers = true
	found := diagnose(f, testLimits).Findings
	if len(found) != 1 || !strings.HasSuffix(found[0].Problem, ": m0, m2") ||
		!strings.Contains(found[0].Fix, "initial-cluster-state: existing") {
		t.Errorf("with users: %+v", found)
	}
}
