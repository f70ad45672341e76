package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestDiagnose_PrefixQuotas(t *testing.T) {
	const absent = -1
	for _, c := range []struct {
		limit, used, refusedBefore, refused int // of m2; the others use 100 of 1000 bytes
		status                              outcome
		want, never                         string
	}{
		{1000, 799, 0, 0, passed, "No check failed", "prefix"},
		{1000, 800, 0, 0, failed, `"/a/" is near its quota: 800 of 1000 bytes used on m2`, "CRITICAL"},
		{1000, 990, 0, 0, failed, `CRITICAL [quota] cluster: the prefix "/a/" refuses writes`, "differs"},
		{1000, 3000, 0, 0, failed, "--endpoints=e2 keyspace -- /a/", "WARNING"},
		{1000, 100, 4, 5, failed, "refuses writes", "near"},
		{1000, 100, 5, 5, passed, "since the members started: 5", "refuses"},
		{1000, absent, 0, 0, incomplete, "m2: it has not counted", "WARNING"},
		{2000, 100, 0, 0, failed, "1000 bytes on m0, m1; 2000 bytes on m2", "CRITICAL"},
		{absent, absent, absent, absent, failed, "1000 bytes on m0, m1; none on m2", "not checked"},
	} {
		set := func(s *sample, name string, n int) {
			if n != absent {
				s.publish(t, fmt.Sprintf(`%s{prefix="/a/"} %d`, name, n))
			}
		}
		f := cluster(t, 3, 3)
		for _, m := range f.members[:2] {
			set(&m.sample, prefixLimit, 1000)
			set(&m.sample, prefixUsed, 100)
		}
		m := f.members[2]
		set(&m.sample, prefixLimit, c.limit)
		set(&m.sample, prefixUsed, c.used)
		set(&m.sample, prefixRefusals, c.refused)
		set(&m.earlier, prefixRefusals, c.refusedBefore)
		r := diagnose(f, testLimits)
		if out := text(r); !slices.Contains(r.checksWith(c.status), "quota") || !strings.Contains(out, c.want) ||
			strings.Contains(out, c.never) {
			t.Errorf("%+v:\n%s", c, out)
		}
	}
}
