package ordinary

import (
	"fmt"
	"slices"
	"strings"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// table is the layout of one kind of row. Its figures are sums over the members, except for the latencies.
type table struct {
	heading string
	columns []report.Figure
}

var (
	writeP99 = report.Figure{Key: "write p99", Title: "write p99, ms", Digits: 1}
	readP99  = report.Figure{Key: "read p99", Title: "read p99, ms", Digits: 1}
	memory   = report.Figure{Key: "memory", Title: "anonymous MiB"}

	steadyTable = table{"load", []report.Figure{
		{Key: "cpu", Title: "CPU, % of a core", Digits: 1},
		{Key: "kernel", Title: "of it, kernel threads", Digits: 1, Better: report.Neither},
		{Key: "switches", Title: "context switches/s"},
		{Key: "packets", Title: "peer packets/s"},
		memory,
		{Key: "write p50", Title: "write p50, ms", Digits: 2}, writeP99,
		{Key: "read p50", Title: "read p50, ms", Digits: 2}, readP99,
	}}
	burstTable = table{fmt.Sprintf("burst at %d writes/s", UsualRate), []report.Figure{
		{Key: "burst", Title: "its median, ms"}, writeP99, readP99,
	}}
	fullTable = table{"full pipeline", []report.Figure{
		{Key: "rate", Title: "calls/s", Better: report.Higher},
		{Key: "write p99", Title: "p99, ms"},
		{Key: "call cpu", Title: "CPU per call, us", Digits: 1},
		memory,
	}}
)

// cpuTargets are how many times troupe's CPU etcd should need.
var cpuTargets = []struct {
	row, figure string
	factor      float64
}{{"0", "cpu", 1}, {"100", "cpu", 1.6}, {"400", "cpu", 1.4}, {"guarded", "call cpu", 2.5}, {"gets", "call cpu", 2}}

// cell names a row and a server.
type cell struct{ row, server string }

// results hold the figures of every round.
type results struct {
	rows   []row
	rounds int
	values map[cell][]report.Values
}

// median returns false if the cell was not measured.
func (r results) median(at cell, figure string) (float64, bool) {
	_, median, _ := runner.Spread(r.values[at], figure)
	return median, len(r.values[at]) > 0
}

func (r results) tables(servers []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s Each cell is %s.\n", report.Conditions(r.rounds), strings.Join(servers, " / "))
	for _, t := range []*table{&steadyTable, &burstTable, &fullTable} {
		rows := slices.DeleteFunc(slices.Clone(r.rows), func(one row) bool { return one.table != t })
		if len(rows) == 0 {
			continue
		}
		fmt.Fprintf(&b, "\n| %s |", t.heading)
		for _, c := range t.columns {
			fmt.Fprintf(&b, " %s |", c.Title)
		}
		fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 1+len(t.columns)))
		for _, one := range rows {
			fmt.Fprintf(&b, "| %s |", one.title)
			for _, c := range t.columns {
				fmt.Fprintf(&b, " %s |", r.show(one.name, c, servers))
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

// show renders one figure of all servers.
func (r results) show(row string, f report.Figure, servers []string) string {
	etcd, withEtcd := r.median(cell{row, harness.Etcd.String()}, f.Key)
	var shown []string
	for _, server := range servers {
		value, measured := r.median(cell{row, server}, f.Key)
		switch {
		case !measured || value == 0:
			shown = append(shown, "-")
		case server == harness.Troupe.String() && withEtcd:
			shown = append(shown, f.Better.Show(value, etcd, f.Digits))
		default:
			shown = append(shown, report.FormatValue(value, f.Digits))
		}
	}
	return strings.Join(shown, " / ")
}

func (r results) targets() string {
	var b strings.Builder
	for _, target := range cpuTargets {
		troupe, withTroupe := r.median(cell{target.row, harness.Troupe.String()}, target.figure)
		etcd, withEtcd := r.median(cell{target.row, harness.Etcd.String()}, target.figure)
		if withTroupe && withEtcd {
			fmt.Fprintf(&b, "\nRow %s: etcd needs %.2f times troupe's CPU. At least %g: %s.", target.row, etcd/troupe,
				target.factor, report.MetWord(etcd >= target.factor*troupe))
		}
	}
	return b.String()
}
