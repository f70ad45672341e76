package doctor

import (
	"strings"
	"testing"
)

func TestJudge_NamesMembersThatWouldFoundAClusterWithoutItsUsers(t *testing.T) {
	f := cluster(t, 3, 3)
	for i, founds := range []string{"1", "0", "1"} {
		f.members[i].publish(t, "troupe_founds_if_empty "+founds)
	}
	if r := judge(f, testLimits); len(r.Findings) > 0 {
		t.Errorf("without users:\n%s", text(r))
	}
	f.members[2].hasUsers = true
	found := judge(f, testLimits).Findings
	if len(found) != 1 || !strings.HasSuffix(found[0].Problem, ": m0, m2") ||
		!strings.Contains(found[0].Fix, "initial-cluster-state: existing") {
		t.Errorf("with users: %+v", found)
	}
}
