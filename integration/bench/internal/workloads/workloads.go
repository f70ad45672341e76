package workloads

import "troupe/integration/bench/internal/runner"

// Name selects all of Scenarios.
const Name = "workloads"

// Scenarios lists the short scenarios for latency, memory and CPU, which share one table.
func Scenarios() []runner.Scenario {
	return []runner.Scenario{
		watchLagScenario(), stalledLagScenario(), manyStalledScenario(),
		largePutsScenario("large-puts", "closed loop", "rate", runner.Pace{Clients: 4, Requests: 2000}),
		largePutsScenario("large-puts-paced", "400 puts/s", "p99", runner.Pace{Clients: 4, PerSecond: 400, Requests: 1000}),
		afterDefragScenario(), downloadScenario(), smallRequestsScenario(), kubernetesScenario(), keepAlivesScenario(),
	}
}
