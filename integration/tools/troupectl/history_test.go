//go:build slow

package troupectl

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestHistory(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	checkHistory(t, harness.Troupe)
}

func checkHistory(t *testing.T, kind harness.Kind) {
	c := troupectl(t, single(t, kind).URL)
	lists := func(args, want, note string) {
		t.Helper()
		out := c.run(t, strings.Fields("history "+args)...)
		equal(t, out.Code, 0)
		equal(t, strings.TrimPrefix(strings.Join(strings.Fields(out.Stdout), " "), "REVISION OPERATION KEY "), want)
		matches(t, out.Stderr, note)
	}
	lists("a", "", "No stored change matches, up to revision 1")
	for _, line := range []string{"put a 1", "put ab 2", "put a 3", "put z 4", "del a --prefix", "put z 5"} {
		c.ok(t, strings.Fields(line)...)
	}
	lists("a", "2 PUT a = 1 4 PUT a = 3 6 DELETE a", "^$")
	lists("a --prefix --deletions", "6 DELETE a 6 DELETE ab", "^$")
	lists("z --keys-only", "5 PUT z 7 PUT z", "^$")
	lists("z --rev 6 -w json", `{"revision":7,"operation":"PUT","key":"eg==","value":"NQ=="}`, "^$")
	c.ok(t, "compact", "5")
	lists("a --from-key", "3 PUT ab = 2 4 PUT a = 3 5 PUT z = 4 6 DELETE a 6 DELETE ab 7 PUT z = 5", "at revision 5:")
	c.ok(t, "compact", "7")
	lists("a", "", "(?s)compacted at revision 7.*No stored change")
	lists("z", "7 PUT z = 5", "compacted at revision 7")
	c.fails(t, "in the future", "history", "a", "--rev=9")
	c.fails(t, "the key is empty", "history", "")
}
