package kubernetes

import (
	"fmt"
	"strings"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

func longestReadKey(phase string) string { return phase + " longest read" }

// figures returns the columns of the phase's row.
func (p readPhase) figures() []report.Figure {
	return append(readFigures(p.name), report.Figure{Key: longestReadKey(p.name), Title: "longest read, ms"})
}

// readsTable renders a row for each phase. Unless it is brief, a last column says whether troupe meets the targets.
func readsTable(phases []readPhase, p runner.Plan, troupe, reference report.Values, brief bool) string {
	var b strings.Builder
	b.WriteString(report.Conditions(p.Rounds))
	if p.Scale != 1 {
		fmt.Fprintf(&b, " The load is scaled by %g.", p.Scale)
	}
	fmt.Fprintf(&b, " Each cell is troupe / %s.\n\n", p.Reference)
	titles := []string{"phase"}
	for _, f := range (readPhase{}).figures() {
		titles = append(titles, f.Title)
	}
	if !brief {
		titles = append(titles, "p99 below etcd's, none at 3 s")
	}
	fmt.Fprintf(&b, "| %s |\n|%s\n", strings.Join(titles, " | "), strings.Repeat("---|", len(titles)))
	for _, phase := range phases {
		cells := []string{phase.title}
		for _, f := range phase.figures() {
			cells = append(cells, f.Pair(f.Key, troupe, reference))
		}
		if !brief {
			cells = append(cells, phase.result(troupe, reference, p.Reference))
		}
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	return b.String()
}

// result judges the phase's targets. Without etcd's figures, it can only tell that one is missed.
func (p readPhase) result(troupe, reference report.Values, kind harness.Kind) string {
	if troupe == nil {
		return ""
	}
	result := report.MetWord(true)
	for _, f := range p.figures() {
		switch {
		case f.Target.Met == nil:
		case f.Target.NeedsEtcd && (reference == nil || kind != harness.Etcd):
			result = ""
		case !f.Target.Met(troupe, reference):
			return report.MetWord(false)
		}
	}
	return result
}
