package main

import (
	"fmt"
	"slices"
	"strings"

	"troupe/integration/bench/internal/capacity"
	"troupe/integration/bench/internal/costs"
	"troupe/integration/bench/internal/faults"
	"troupe/integration/bench/internal/floods"
	"troupe/integration/bench/internal/growth"
	"troupe/integration/bench/internal/kubernetes"
	"troupe/integration/bench/internal/largedb"
	"troupe/integration/bench/internal/ordinary"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/bench/internal/speed"
	"troupe/integration/bench/internal/stress"
)

// standalone lists the scenarios that run alone and take no flags of their own.
func standalone() []runner.Scenario {
	return []runner.Scenario{
		faults.FailoverScenario(), faults.SlowDiskScenario(), largedb.OversizedScenario(), largedb.UnreadScenario(),
		largedb.ManyKeysScenario(),
	}
}

func named(name string) func(runner.Scenario) bool {
	return func(s runner.Scenario) bool { return s.Name == name }
}

// chooseScenarios returns what -scenario names: a group, one scenario, or several that can be combined.
func chooseScenarios(o flags) ([]runner.Scenario, error) {
	switch o.Scenario {
	case "all":
		return stress.Scenarios(), nil
	case growth.Name:
		return growth.Scenarios(), nil
	case floods.Name:
		return floods.Choose(o.Options)
	case kubernetes.ModestName, kubernetes.SmallName, kubernetes.LargeName, kubernetes.HugeName, kubernetes.ReadsName,
		kubernetes.SaturatedName:
		return o.capacity.Choose(o.Scenario)
	}
	if i := slices.IndexFunc(standalone(), named(o.Scenario)); i >= 0 {
		return standalone()[i : i+1], nil
	}
	combinable := slices.Concat(stress.Scenarios(), growth.Scenarios())
	var chosen []runner.Scenario
	for name := range strings.SplitSeq(o.Scenario, ",") {
		i := slices.IndexFunc(combinable, named(strings.TrimSpace(name)))
		if i < 0 {
			return nil, fmt.Errorf("no scenario %q; -list shows them, and only letters and grow-* can be combined", name)
		}
		chosen = append(chosen, combinable[i])
	}
	return chosen, nil
}

func list(o flags) {
	speed.ListRows()
	others := []runner.Scenario{
		{Name: floods.Name, Title: floods.Title},
		{Name: capacity.Name, Title: capacity.Title},
		{Name: ordinary.Name, Title: ordinary.Title},
		{Name: speed.PipelineName, Title: speed.PipelineTitle},
		{Name: costs.Name, Title: costs.Title},
		{Name: growth.Name, Title: growth.Title},
	}
	for _, s := range slices.Concat(stress.Scenarios(), standalone(), o.capacity.Scenarios(), others, growth.Scenarios()) {
		fmt.Printf("%-20s %s\n", s.Name, s.Title)
	}
}

// sectionOf returns the section of the -out file that this run replaces.
func sectionOf(o runner.Options) report.Section {
	switch {
	case o.Scenario == floods.Name && o.Nodes > 1:
		return report.NamedSection(fmt.Sprintf("%s %d members", floods.Name, o.Nodes))
	case slices.ContainsFunc(standalone(), named(o.Scenario)), slices.Contains([]string{
		floods.Name, capacity.Name, ordinary.Name, growth.Name,
		kubernetes.ModestName, kubernetes.SmallName, kubernetes.LargeName, kubernetes.HugeName, kubernetes.ReadsName,
		kubernetes.SaturatedName,
	}, o.Scenario):
		return report.NamedSection(o.Scenario)
	case o.Scenario != "":
		return report.StressSection
	}
	return report.SpeedSection
}
