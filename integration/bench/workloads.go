package main

import (
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	// workloadsName selects all of workloadScenarios.
	workloadsName = "workloads"
	peakKey       = "peak"
)

var (
	peakFigure   = figure{key: peakKey, title: "peak RSS, MiB"}
	failedFigure = figure{key: failedKey, title: "requests that failed meanwhile", target: atMost(failedKey, 0)}
)

// workloadScenarios lists the short scenarios for latency, memory and CPU, which share one table.
func workloadScenarios() []scenario {
	return []scenario{
		watchLagScenario(), stalledLagScenario(), manyStalledScenario(),
		largePutsScenario("large-puts", "closed loop", pace{clients: 4, requests: 2000}),
		largePutsScenario("large-puts-paced", "400 puts/s", pace{clients: 4, perSecond: 400, requests: 1000}),
		afterDefragScenario(), downloadScenario(), smallRequestsScenario(), kubernetesScenario(),
	}
}

// namesWorkload reports whether a -scenario list names an individual workload.
func namesWorkload(list string) bool {
	return slices.ContainsFunc(workloadScenarios(), func(s scenario) bool { return strings.Contains(list, s.letter) })
}

// measured runs work, with profiles if they are wanted, and records the server's peak RSS during it.
func (t *trial) measured(work func() error) error {
	resetPeak(t.server.Pid())
	defer t.profile("load")()
	if err := work(); err != nil {
		return err
	}
	peak, err := peakMemory(t.server.Pid())
	t.set(peakKey, peak)
	return err
}

// setLatencies records the figures p50, p99 and max.
func (t *trial) setLatencies(l latencies) {
	t.set("p50", l.quantile(0.5))
	t.set("p99", l.quantile(0.99))
	t.set("max", l.quantile(1))
}

// randomValue returns the same incompressible bytes in every run. Virtual disks may skip blocks of zeros.
func randomValue(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	return value
}
