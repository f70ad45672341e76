package main

import (
	"slices"
	"strings"
	"testing"

	"troupe/integration/harness"
)

func TestHeadlines_NameFiguresOfEveryScenario(t *testing.T) {
	named := []scenario{snapshotScenario(), idleTLSScenario(), failoverScenario(), scaleScenario()}
	named = append(named, capacityOptions{phases: "load,outage,join,restart"}.scenarios()...)
	for _, s := range slices.Concat(allScenarios(), workloadScenarios(), authScenarios(), named) {
		if len(headlines[s.letter]) == 0 {
			t.Errorf("%s has no headline", s.letter)
		}
		for _, key := range headlines[s.letter] {
			if !slices.ContainsFunc(s.figures, func(f figure) bool { return f.key == key }) {
				t.Errorf("%s has no figure %q", s.letter, key)
			}
		}
	}
}

func TestBrief_ShowsHeadlinesAndEveryLossButNoTarget(t *testing.T) {
	s := scenario{letter: "f", title: "something", figures: []figure{
		{key: "late", title: "headline", target: atMost("late", 1)},
		{key: "won", title: "won"},
		{key: "tied", title: "tied"},
		{key: "lost", title: "lost"},
		{key: "rate", title: "rate", better: higher},
		{key: "size", title: "size", better: neither},
	}}
	got := plan{scenarios: []scenario{s}, scale: 1, rounds: 1}.brief(&played{
		values: map[string]map[harness.Kind][]values{"f": {
			harness.Troupe: {{"late": 5, "won": 1, "tied": 105, "lost": 120, "rate": 80, "size": 900}},
			harness.Etcd:   {{"late": 9, "won": 2, "tied": 100, "lost": 100, "rate": 100, "size": 100}},
		}},
	})
	want := "---|\n| something | headline | 5 | 9 |\n|  | lost | **120** | 100 |\n|  | rate | **80** | 100 |\n"
	if !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant it to end with\n%s", got, want)
	}
}
