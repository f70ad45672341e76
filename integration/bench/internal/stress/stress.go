package stress

import "troupe/integration/bench/internal/runner"

// Scenarios lists the scenarios in the order of their letters.
func Scenarios() []runner.Scenario {
	all := []runner.Scenario{stalledScenario(), defragmentScenario(), fanoutScenario(), leaseScenario()}
	for i := range all {
		all[i].Figures = append(all[i].Figures, runner.FailedFigure)
	}
	return all
}
