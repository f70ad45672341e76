package top

import (
	"regexp"
	"strings"
	"testing"
	"unicode"
)

func TestFrame_RanksEscapesAndFits(t *testing.T) {
	const hostile = "\x1b]0;x\a\n\t\u009b\u202e\xff"
	f := frame{Warning: hostile, Members: []member{
		{Name: "a", actors: []actor{{Name: "5"}, {Name: "4", Fill: 0.2}, {Name: "2", Condition: "full", Fill: 7}}},
		{Name: hostile, State: stateUp, Detail: hostile, clusterProblems: []string{hostile},
			actors: []actor{{Name: "3", Condition: "strained", Fill: -1},
				{Name: "1" + hostile, Condition: "stuck", BusySeconds: 2, BusyWith: hostile}}},
	}}
	f.rank()
	var order string
	for _, a := range f.Actors {
		order += a.Name[:1]
	}
	if order != "12345" {
		t.Errorf("order %s", order)
	}
	style, move := regexp.MustCompile(`\x1b\[\d*m`), regexp.MustCompile(`\x1b\[\d+H\x1b\[K`)
	for _, width := range []int{1, 40, 300} {
		for height := 1; height < 15; height++ {
			rows := move.Split(style.ReplaceAllString(paint("title", &f, width, height, true), ""), -1)[1:]
			for _, row := range rows {
				if len(rows) != height || len(row) > width ||
					strings.ContainsFunc(row, func(r rune) bool { return !unicode.IsPrint(r) }) {
					t.Fatalf("%dx%d: %q", width, height, rows)
				}
			}
		}
	}
}

func TestFrame_LosesNothingAt80Columns(t *testing.T) {
	const problem = "unhealthy: puts are refused, quota reached | alarms: NOSPACE | quorum: ok (needs 2 of 3 voters) | " +
		"database: 2.0 GiB of 2.0 GiB quota (100%)"
	f := frame{Members: []member{
		{Name: "control-plane-frankfurt-1", State: stateUp, Leader: true, Detail: problem,
			Requests: requests{new(12345.0), 0.004, 0.128}, health: health{DBSize: 2 << 30, Quota: 2 << 30},
			clusterProblems: []string{"Cannot reach control-plane-frankfurt-2"},
			actors: []actor{{Name: "raft/peer/8e9e05c52164694d", Condition: "strained", Fill: 0.9, Rate: new(12345.0),
				Lanes: []lane{{Depth: 4000, Bound: 4096}}}}},
		{Name: "control-plane-frankfurt-2", ID: "8e9e05c52164694d", State: stateUnreachable, Detail: "no answer"},
	}}
	f.rank()
	shown := regexp.MustCompile(`(\x1b\[\d*[mHK]| )+`).ReplaceAllString(paint("title", &f, 80, 24, true), " ")
	for _, want := range []string{"leader 12345 4ms 128ms 2.0 GiB (100%) unhealthy", problem, "frankfurt-2: no answer",
		"cluster: Cannot reach control-plane-frankfurt-2", "raft/peer/contr~rt-2"} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is missing from %s", want, shown)
		}
	}
}
