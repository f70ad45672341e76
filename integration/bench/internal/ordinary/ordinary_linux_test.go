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
	s, err := Scenario("100")
	if err != nil {
		t.Fatal(err)
	}
	got, err := runner.Plan{Scale: 0.1}.Trial(t.Context(), s, harness.Troupe)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range columns {
		if got[key(100, c.Key)] <= 0 {
			t.Errorf("%s is %v", c.Title, got[key(100, c.Key)])
		}
	}
}

func TestOrdinary_JudgesTheTargetsAndRefusesUnknownRows(t *testing.T) {
	s, err := Scenario("0,400")
	if err != nil {
		t.Fatal(err)
	}
	troupe := report.Values{"0/cpu": 3, "400/cpu": 50}
	etcd := report.Values{"0/cpu": 2, "400/cpu": 90}
	got := s.Table(runner.Plan{Reference: harness.Etcd}, troupe, etcd, false)
	for _, want := range []string{"| idle | **3.0** / 2.0 |", "than etcd's: **missed**", "1.80 times", "1.6: met"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if _, err := Scenario("500"); err == nil {
		t.Error("a rate without a row is accepted")
	}
}
