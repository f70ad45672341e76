//go:build slow

package speed

import (
	"strings"
	"testing"

	"troupe/integration/harness"
)

const toolOutput = `
Summary:
  Total:	1.2460 secs.
  Requests/sec:	1605.1171

Latency distribution:
  10% in 0.0003 secs.
  50% in 0.0004 secs.
  99% in 0.0045 secs.
  99.9% in 0.0644 secs.
`

func TestParseReport_AddsRatesAndKeepsTheWorsePercentile(t *testing.T) {
	one, err := parseReport(toolOutput)
	if err != nil || one.rate != 1605.1171 || one.p50 != 0.4 || one.p99 != 4.5 {
		t.Errorf("one report: %+v, %v", one, err)
	}
	two, err := parseReport(toolOutput + strings.ReplaceAll(toolOutput, "0.0045", "0.0090"))
	if err != nil || two.rate != 2*1605.1171 || two.p99 != 9 {
		t.Errorf("two reports: %+v, %v", two, err)
	}
}

func TestParseReport_RefusesFailedRequestsAndEmptyOutput(t *testing.T) {
	if _, err := parseReport(toolOutput + "\nError distribution:\n  [3]\trpc error\n"); err == nil {
		t.Errorf("failed requests were not noticed")
	}
	if _, err := parseReport("nothing"); err == nil {
		t.Errorf("an empty report was not noticed")
	}
}

func TestMerge_RunsOfARowAreOneSample(t *testing.T) {
	got := merge([]sample{
		{rate: 100, p50: 1, p99: 9, cpu: 10, peak: 50}, {rate: 50, p50: 2, p99: 7, cpu: 20, peak: 60},
		{rate: 100, p50: 4, p99: 8, cpu: 30, peak: 40}, {rate: 50, p50: 1, p99: 8, cpu: 20, peak: 40},
	})
	if want := (sample{rate: 4 / 0.06, p50: 2, p99: 8, cpu: 20, peak: 60}); got != want {
		t.Errorf("merged into %+v, not %+v", got, want)
	}
}

func TestTable_ShowsMedianSpreadAndRatio(t *testing.T) {
	r := newResults([]row{{name: "a", title: "load a"}}, harness.Etcd)
	for _, rate := range []float64{10, 30, 20} {
		r.add("a", harness.Troupe, sample{rate: rate})
		r.add("a", harness.Etcd, sample{rate: rate / 2})
	}
	table := r.table(3)
	// What was not measured is not 0.
	for _, want := range []string{"| load a | troupe | 20 (10 - 30) | - | - |", "**2.00**"} {
		if !strings.Contains(table, want) {
			t.Errorf("no %q in\n%s", want, table)
		}
	}
}
