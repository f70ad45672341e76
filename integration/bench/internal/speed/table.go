package speed

import (
	"fmt"
	"runtime"
	"strings"

	"troupe/integration/bench/internal/report"
	"troupe/integration/harness"
)

// results holds every sample of a run.
type results struct {
	reference harness.Kind
	rows      []row
	samples   map[string]map[harness.Kind][]sample
}

func newResults(rows []row, reference harness.Kind) *results {
	return &results{reference: reference, rows: rows, samples: map[string]map[harness.Kind][]sample{}}
}

func (r *results) add(row string, kind harness.Kind, s sample) {
	if r.samples[row] == nil {
		r.samples[row] = map[harness.Kind][]sample{}
	}
	r.samples[row][kind] = append(r.samples[row][kind], s)
}

// Heads of the columns that have targets.
const (
	p99Column = "p99 ms"
	cpuColumn = "server CPU us/op"
)

// columns are the measured values, with how many digits they are shown.
var columns = []struct {
	head   string
	value  func(sample) float64
	digits int
	better report.Direction
}{
	{"ops/s", func(s sample) float64 { return s.rate }, 0, report.Higher},
	{"p50 ms", func(s sample) float64 { return s.p50 }, 2, report.Lower},
	{p99Column, func(s sample) float64 { return s.p99 }, 2, report.Lower},
	{cpuColumn, func(s sample) float64 { return s.cpu }, 1, report.Lower},
	{"peak anonymous MiB", func(s sample) float64 { return s.peak }, 0, report.Lower},
	{"mapped MiB", func(s sample) float64 { return s.mapped }, 0, report.Neither},
}

// table renders the run as markdown: for each row one line for each server, median and in parentheses the lowest and
// the highest round, and one line with the ratio of the medians, troupe to etcd.
func (r *results) table(rounds int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d CPUs, %s, %s/%s; %d rounds; median (lowest - highest).\n\n",
		runtime.NumCPU(), runtime.Version(), runtime.GOOS, runtime.GOARCH, rounds)
	b.WriteString("| load | server |")
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.head)
	}
	b.WriteString(" target of the ratio |\n|---|---|" + strings.Repeat("---|", len(columns)+1) + "\n")
	for _, row := range r.rows {
		for _, kind := range []harness.Kind{harness.Troupe, r.reference} {
			fmt.Fprintf(&b, "| %s | %s |", row.title, kind)
			for _, c := range columns {
				low, median, high := spread(r.samples[row.name][kind], c.value)
				if high == 0 { // the tool gives no p99 of fewer than a hundred requests
					b.WriteString(" - |")
					continue
				}
				fmt.Fprintf(&b, " %.*f (%.*f - %.*f) |", c.digits, median, c.digits, low, c.digits, high)
			}
			b.WriteString(" |\n")
		}
		b.WriteString(r.ratioLine(row))
	}
	return b.String()
}

// ratioLine renders the ratios of a row's medians, troupe to etcd, and whether they reach the row's targets.
func (r *results) ratioLine(row row) string {
	var line strings.Builder
	line.WriteString("| | ratio |")
	var judged []string
	for _, c := range columns {
		_, troupe, _ := spread(r.samples[row.name][harness.Troupe], c.value)
		_, etcd, _ := spread(r.samples[row.name][r.reference], c.value)
		if etcd == 0 {
			line.WriteString(" - |")
			continue
		}
		line.WriteString(fmt.Sprintf(" **%.2f** |", troupe/etcd))
		if bound, ok := row.targets[c.head]; ok && r.reference == harness.Etcd {
			judged = append(judged, fmt.Sprintf("%s at most %.2f: %s", c.head, bound, report.MetWord(troupe/etcd <= bound)))
		}
	}
	return line.String() + " " + strings.Join(judged, "; ") + " |\n"
}

// spread gives the lowest, the median and the highest value of the samples.
func spread(samples []sample, value func(sample) float64) (low, median, high float64) {
	all := make([]float64, len(samples))
	for i, s := range samples {
		all[i] = value(s)
	}
	return report.SpreadOf(all)
}

// brief renders the speed table for the manual: the medians, one line for each load.
func (r *results) brief(rounds int) string {
	var b strings.Builder
	b.WriteString(report.Conditions(rounds) + " Each cell is troupe / etcd.\n\n| load |")
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.head)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", len(columns)+1))
	for _, row := range r.rows {
		fmt.Fprintf(&b, "| %s |", row.title)
		for _, c := range columns {
			_, troupe, _ := spread(r.samples[row.name][harness.Troupe], c.value)
			_, etcd, _ := spread(r.samples[row.name][harness.Etcd], c.value)
			if etcd == 0 {
				b.WriteString(" - |")
				continue
			}
			digits := min(c.digits, 1)
			fmt.Fprintf(&b, " %s / %.*f |", c.better.Show(troupe, etcd, digits), digits, etcd)
		}
		b.WriteString("\n")
	}
	return b.String()
}
