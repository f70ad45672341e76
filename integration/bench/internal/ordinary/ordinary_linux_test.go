//go:build slow

package ordinary

import (
	"strings"
	"testing"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// The load itself fails on a failed guard, a stale read or a missing event.
func TestOrdinary_CountsWhatThreeMembersSpend(t *testing.T) {
	harness.Slow(t)
	rows, err := choose("100,list,compaction,jump,logins")
	if err != nil {
		t.Fatal(err)
	}
	r := results{rows: rows, values: map[cell][]report.Values{}}
	if err := playRound(t.Context(), runner.Options{Scale: 0.01}, []server{{name: "troupe"}}, 0, r); err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		for _, c := range row.table.columns {
			// A container sees no kernel threads.
			if got, _ := r.median(cell{row.name, "troupe"}, c.Key); got <= 0 && c.Key != "kernel" {
				t.Errorf("%s: %s is %v", row.title, c.Title, got)
			}
		}
	}
}

func TestOrdinary_ChecksTheTargetsAndRefusesUnknownRows(t *testing.T) {
	rows, err := choose("400,0")
	if err != nil {
		t.Fatal(err)
	}
	r := results{rows: rows, values: map[cell][]report.Values{
		{"0", "troupe"}: {{"cpu": 3}}, {"400", "troupe"}: {{"cpu": 50}, {"cpu": 99}, {"cpu": 1}},
		{"0", "etcd"}: {{"cpu": 2}}, {"400", "etcd"}: {{"cpu": 90}},
	}}
	got := r.tables([]string{"troupe", "etcd"}) + r.targets()
	for _, want := range []string{"| idle | **3.0** / 2.0 |", "least 1: **missed**", "1.80 times", "1.4: met"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if _, err := choose("500"); err == nil {
		t.Error("a rate without a row is accepted")
	}
}
