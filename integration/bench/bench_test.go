//go:build slow

package main

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"troupe/integration/bench/internal/floods"
	"troupe/integration/bench/internal/kubernetes"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/bench/internal/stress"
)

func TestWriteTable_ReplacesOnlyItsOwnPart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "docs", "benchmarks.md")
	for _, table := range []string{"first", "second"} {
		if err := report.WriteTable(path, report.SpeedSection, table); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), table) || strings.Count(string(text), report.SpeedSection.Begin) != 1 {
			t.Errorf("after %s:\n%s", table, text)
		}
		if err := os.WriteFile(path, append(text, "behind\n"...), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWriteTable_EachBenchmarkReplacesItsOwnSectionOfTheManual(t *testing.T) {
	path, seen := filepath.Join(t.TempDir(), "benchmarks.md"), map[report.Section]bool{}
	for _, o := range []runner.Options{
		{Nodes: 1}, {Scenario: "failover"},
		{Scenario: "slow-disk"}, {Scenario: floods.Name, Nodes: 1}, {Scenario: kubernetes.SmallName},
		{Scenario: kubernetes.HugeName}, {Scenario: "ordinary"},
	} {
		manual := []byte(readPage(t, "docs/benchmarks.md"))
		at := sectionOf(o)
		before, rest, _ := strings.Cut(string(manual), at.Begin)
		_, after, found := strings.Cut(rest, at.End)
		if !found || seen[at] {
			t.Fatalf("%+v has no section of its own", o)
		}
		seen[at] = true
		if err := errors.Join(os.WriteFile(path, manual, 0o600), report.WriteTable(path, at, "new")); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != before+at.Begin+"\n\nnew\n"+at.End+after {
			t.Errorf("%+v: %v\n%s", o, err, got)
		}
	}
}

func TestOptions_RefusesWhatCannotBeMeasured(t *testing.T) {
	for want, o := range map[string]runner.Options{
		"-nodes 0":        {Scale: 1},
		"-nodes applies":  {Nodes: 3, Scale: 1, Scenario: "a"},
		"troupe or etcd":  {Nodes: 1, Scale: 1, Only: "both"},
		"or add -etcd":    {Nodes: 1, Scale: 1, Baseline: "old", Out: "page.md"},
		"-etcd needs":     {Nodes: 1, Scale: 1, Etcd: true, Scenario: "a"},
		"whole table":     {Nodes: 1, Scale: 1, Scenario: "ordinary", Rows: "0", Out: "page.md"},
		"leave out -rows": {Nodes: 3, Scale: 1, Scenario: floods.Name, Rows: "puts", Out: "page.md"},
		"-length":         {Nodes: 3, Scale: 1, Scenario: floods.Name},
		"-rows applies":   {Nodes: 1, Scale: 1, Scenario: kubernetes.ReadsName, Rows: "calm"},
		"positive":        {Nodes: 1},
	} {
		if err := validate(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", o, err, want)
		}
	}
}

func TestHeadlines_NameFiguresOfEveryScenario(t *testing.T) {
	var kube kubernetes.Options
	set := flag.NewFlagSet("bench", flag.PanicOnError)
	kube.Declare(set)
	_ = set.Parse([]string{"-phases=load,restart"})
	for _, s := range slices.Concat(stress.Scenarios(), standalone(), kube.Scenarios()) {
		if len(s.Headlines) == 0 && s.Table == nil {
			t.Errorf("%s has no headline", s.Name)
		}
		for _, key := range s.Headlines {
			if !slices.ContainsFunc(s.Figures, func(f report.Figure) bool { return f.Key == key }) {
				t.Errorf("%s has no figure %q", s.Name, key)
			}
		}
	}
}
