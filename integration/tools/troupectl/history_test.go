//go:build slow

package troupectl

import (
	"errors"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/proto"
)

func TestHistory(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	checkHistory(t, harness.Troupe)
}

// timedSingle starts a member. It returns when troupe has noted its revision, so that every later change has a time.
func timedSingle(t *testing.T, kind harness.Kind) *harness.Server {
	s := single(t, kind)
	if kind != harness.Troupe {
		return s
	}
	conn := s.Conn(t)
	harness.Eventually(t, time.Minute, "the member notes a time", func() error {
		var r proto.RevisionTimesResponse
		err := conn.Invoke(t.Context(), "/troupe.times.v1.Times/Revisions", &proto.RevisionTimesRequest{}, &r)
		if err == nil && len(r.Notes) == 0 {
			return errors.New("it has none")
		}
		return err
	})
	return s
}

func checkHistory(t *testing.T, kind harness.Kind) {
	c := troupectl(t, timedSingle(t, kind).URL)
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
	const summary = "REVISION OPERATION CHANGES KEY "
	lists("a --from-key --summary", summary+"7 changed 2 z 6 deleted 3 a 6 deleted 2 ab", "^$")
	lists("ab --from-key --summary --deletions --diff", summary+"6 deleted 1 ab @@ -1 +0,0 @@ -2", "^$")
	lists("z --summary -w json", `{"revision":7,"operation":"PUT","key":"eg==","kind":"changed","changes":2}`, "^$")
	lists("z --since 1h --times=false", "5 PUT z = 4 7 PUT z = 5", "older changes may be listed too")
	if kind != harness.Troupe {
		lists("z --since 1ms -w json --keys-only",
			`{"revision":5,"operation":"PUT","key":"eg==","time_unknown":true} `+
				`{"revision":7,"operation":"PUT","key":"eg==","time_unknown":true}`, "only troupe 0.10")
		matches(t, c.ok(t, "history", "z", "--times"), `7 +unknown +PUT`)
		matches(t, c.run(t, "history", "z", "--since=1ms", "--times=false", "--summary", "--show-revert").Stdout,
			`^REVISION.*\n7 +changed +2 +z\n +To undo: troupectl revert z --to-revision=6 .*\n.*last of the 2 changes\.\n$`)
	}
	c.ok(t, "compact", "5")
	const remains, warning = "3 PUT ab = 2 4 PUT a = 3 ", "history (before revision 5 )?is compacted"
	lists("a --from-key --since 1h --times=false --summary", summary+"7 changed 2 z 6 deleted 1 a 6 deleted 1 ab", warning)
	lists("a --prefix --since 1h --times=false", remains+"6 DELETE a 6 DELETE ab", warning)
	lists("a --summary", summary+"6 deleted 1 a", "before revision 5 is compacted.*backup log")
	lists("a --from-key", "3 PUT ab = 2 4 PUT a = 3 5 PUT z = 4 6 DELETE a 6 DELETE ab 7 PUT z = 5", "at revision 5:")
	c.ok(t, "compact", "7")
	lists("a", "", "(?s)compacted at revision 7.*No stored change")
	lists("z", "7 PUT z = 5", "compacted at revision 7")
	lists("z --show-revert", "7 PUT z = 5", "up to revision 7, revert needs a continuous backup")
	lists("z --show-revert --summary", summary+"7 changed 1 z", "up to revision 7, revert needs a continuous backup")
	lists("z --show-revert --rev 7", "7 PUT z = 5", "up to revision 7, revert needs a continuous backup")
	c.fails(t, "in the future", "history", "a", "--rev=9")
	c.fails(t, "the key is empty", "history", "")
	c.fails(t, "is not a time", "history", "a", "--since=")
	c.fails(t, "only one of", "history", "a", "--since=1m", "--rev=2")

	c.ok(t, "put", "z", "mistake")
	rows := c.ok(t, "history", "z", "--summary", "--show-revert")
	matches(t, rows, "undoes only the last of the 2 changes")
	c.ok(t, "put", "z", "later")
	_, undo, _ := strings.Cut(rows, "To undo: troupectl ")
	undo, _, _ = strings.Cut(undo, "\n")
	c.ok(t, append(strings.Fields(undo), "--yes")...)
	equal(t, c.ok(t, "get", "z"), "z\n5\n")

	c.ok(t, "del", "z")
	c.ok(t, "put", "z", "again")
	lists("z --summary --deletions --rev 8", summary+"11 deleted 1 z", "^$")

	// Only the keys still tell of the changes 13 and 14.
	for _, line := range []string{"put z 6", "put y 1", "put x 1", "put x 2", "compact 15"} {
		c.ok(t, strings.Fields(line)...)
	}
	const unknown = "deletions and the number of changes before then are unknown"
	lists("a --from-key --summary", summary+"16 changed 2 x 14 created 1 y 13 changed 1 z", unknown)
	lists("y --from-key --summary --show-revert", summary+"14 created 1 y 13 changed 1 z",
		"up to revision 15, revert needs a continuous backup")
	lists("y --from-key --summary --diff --rev 14", summary+"14 created 1 y @@ -0,0 +1 @@ +1", unknown)
}
