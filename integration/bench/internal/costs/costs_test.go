//go:build slow

package costs

import (
	"strings"
	"testing"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

func TestSummarize_NamesOnlyWhatHasClearlyRisen(t *testing.T) {
	lists, err := choose("lists-100")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		ours [3]float64
		want string
	}{
		"risen":          {[3]float64{150, 140, 160}, "lists-100 (system calls +50 %)"},
		"within noise":   {[3]float64{108, 108, 108}, "nothing"},
		"rounds overlap": {[3]float64{150, 101, 160}, "nothing"},
		"fallen":         {[3]float64{50, 50, 50}, "nothing"},
	} {
		rounds := map[harness.Kind][]report.Values{harness.Baseline: {{"calls": 105}, {"calls": 95}, {"calls": 100}}}
		for _, value := range c.ours {
			rounds[harness.Troupe] = append(rounds[harness.Troupe], report.Values{"calls": value})
		}
		played := &runner.Played{Values: map[string]map[harness.Kind][]report.Values{"lists-100": rounds}}
		if got := summarize(runner.Plan{Scenarios: lists}, played, harness.Baseline); got != "dearer than baseline: "+c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestChoose_TakesNamesAndFirstWords(t *testing.T) {
	for rows, want := range map[string]int{"": len(loads), "watchers": 4, "watchers-1": 1, "snapshot,logins,logins": 3} {
		if got, err := choose(rows); err != nil || len(got) != want {
			t.Errorf("%q selects %d loads, want %d: %v", rows, len(got), want, err)
		}
	}
	if _, err := choose("lists,watch"); err == nil || !strings.Contains(err.Error(), "watchers-10") {
		t.Errorf("an unknown row: %v", err)
	}
}
