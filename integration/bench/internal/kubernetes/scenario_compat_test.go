//go:build compat

package kubernetes

import (
	"runtime"
	"slices"
	"testing"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// The shortest form of each scenario. Only figures that do not depend on the machine's speed are checked.
func TestCapacityScenarios_Finish(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the benchmark reads /proc")
	}
	const short = "-interval 400ms -compactions 2 -patience 0 -limit 5m"
	for name, c := range map[string]struct {
		want     report.Values
		measured []string
	}{
		SmallName: {report.Values{"hash members": 3}, []string{"p99", "restart"}},
		LargeName: {report.Values{"failed writes": 0, "lost": 0}, []string{"p99", "lag", "anonymous", "restart"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenarios, err := parseCapacity(t, short).Choose(name)
			if err != nil {
				t.Fatal(err)
			}
			got, err := runner.Plan{Scale: 0.005}.Trial(t.Context(), scenarios[0], harness.Troupe)
			if err != nil {
				t.Fatal(err)
			}
			for key, want := range c.want {
				if got[key] != want {
					t.Errorf("%s is %v, want %v", key, got[key], want)
				}
			}
			for _, key := range c.measured {
				if !report.Finite(got[key]) || got[key] <= 0 {
					t.Errorf("%s is %v", key, got[key])
				}
			}
		})
	}
}

// Without progress requests, every read of the quiet resource would be given up, in every phase.
func TestReadsScenario_MeasuresEveryPhase(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the benchmark reads /proc")
	}
	t.Parallel()
	scenarios, err := parseCapacity(t, "-interval 5s -limit 5m").Choose(ReadsName)
	if err != nil {
		t.Fatal(err)
	}
	got, err := runner.Plan{Scale: 0.05}.Trial(t.Context(), scenarios[0], harness.Troupe)
	if err != nil {
		t.Fatal(err)
	}
	var givenUp []float64
	for _, phase := range readPhases {
		givenUp = append(givenUp, got[readsGivenUpKey(phase.name)])
		if p99 := got[readP99Key(phase.name)]; !report.Finite(p99) || p99 <= 0 {
			t.Errorf("%s: the p99 is %v", phase.name, p99)
		}
	}
	if slices.Min(givenUp) > 0 {
		t.Errorf("reads were given up in every phase: %v", givenUp)
	}
}
