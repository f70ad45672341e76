// Package ordinary measures three members with mutual TLS at the load that most clusters have. Calls then arrive one
// by one, so nothing shares a wake-up or a sync, and a write costs many times what it does in a full pipeline.
package ordinary

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const (
	// Name selects the scenario.
	Name = "ordinary"
	// Title describes it.
	Title = "three members with mutual TLS, idle and at 100, 400 and 1,400 writes a second"
	// UsualRate is the row that has targets.
	UsualRate = 400

	members = 3
	// rowLength is how long a row is measured at scale 1.
	rowLength = 8 * time.Second
	// rowLengthMin leaves some calls at any scale.
	rowLengthMin = 500 * time.Millisecond
	// cpuFactorTarget is how many times troupe's CPU etcd should need at UsualRate.
	cpuFactorTarget = 1.6
)

// rates are the rows, in writes a second. There are as many reads.
var rates = []int{0, 100, UsualRate, 1400}

// columns are sums over the members, except for the latencies.
var columns = []report.Figure{
	{Key: "cpu", Title: "CPU, % of a core", Digits: 1},
	{Key: "switches", Title: "context switches/s"},
	{Key: "packets", Title: "peer packets/s"},
	{Key: "syncs", Title: "syncs/s"},
	{Key: "write p50", Title: "write p50, ms", Digits: 2},
	{Key: "write p99", Title: "write p99, ms", Digits: 1},
	{Key: "read p50", Title: "read p50, ms", Digits: 2},
	{Key: "read p99", Title: "read p99, ms", Digits: 1},
}

func key(rate int, column string) string { return fmt.Sprintf("%d/%s", rate, column) }

// Scenario measures the rates that rows lists, or all if it is empty.
func Scenario(rows string) (runner.Scenario, error) {
	chosen, err := choose(rows)
	if err != nil {
		return runner.Scenario{}, err
	}
	s := runner.Scenario{Name: Name, Title: Title, Limit: 15 * time.Minute}
	s.Play = func(t *runner.Trial) error { return play(t, chosen) }
	s.Table = func(p runner.Plan, troupe, reference report.Values, brief bool) string {
		if brief || troupe == nil || reference == nil || p.Reference != harness.Etcd {
			return table(p, chosen, troupe, reference)
		}
		return table(p, chosen, troupe, reference) + targets(chosen, troupe, reference)
	}
	for _, rate := range chosen {
		for _, c := range columns {
			s.Figures = append(s.Figures, report.Figure{Key: key(rate, c.Key)})
		}
	}
	return s, nil
}

func choose(rows string) ([]int, error) {
	var chosen []int
	for _, row := range runner.CommaList(rows) {
		rate, err := strconv.Atoi(row)
		if err != nil || !slices.Contains(rates, rate) {
			return nil, fmt.Errorf("no row %q in %s; its rows are %v", row, Name, rates)
		}
		chosen = append(chosen, rate)
	}
	if len(chosen) == 0 {
		return rates, nil
	}
	slices.Sort(chosen)
	return slices.Compact(chosen), nil
}

func play(t *runner.Trial, chosen []int) error {
	t.Server.Close() // only its kind and directory are needed
	options := harness.Options{Dir: filepath.Join(filepath.Dir(t.Server.Dir), Name), CA: testpki.NewCA("bench"),
		TunedEtcd: true}
	if t.Profiles != "" {
		options.Args = []string{runner.PprofFlag}
	}
	cluster, err := runner.StartCluster(options, clustertest.Of(members, t.Server.Kind)...)
	if err != nil {
		return err
	}
	defer cluster.Close()
	clients, err := startLoad(t.Ctx, cluster)
	if err != nil {
		return err
	}
	defer clients.close()
	for _, rate := range chosen {
		if err := measure(t, cluster, clients, rate); err != nil {
			return fmt.Errorf("%d writes a second: %w", rate, err)
		}
	}
	return nil
}

// measure sets the figures of one row.
func measure(t *runner.Trial, cluster runner.Cluster, clients *load, rate int) error {
	if err := t.Sleep(runner.WorkBehind); err != nil {
		return err
	}
	defer cluster.Profile(t.Profiles, fmt.Sprint(Name, "-", rate))()
	length := max(time.Duration(t.Scale*float64(rowLength)), rowLengthMin)
	spent, err := startCounting(cluster, length)
	if err != nil {
		return err
	}
	writes, reads, err := clients.run(t.Ctx, rate, length)
	if err != nil {
		return err
	}
	perSecond, err := spent()
	if err != nil {
		return err
	}
	t.Set(key(rate, "cpu"), 100*perSecond.cpuSeconds)
	t.Set(key(rate, "switches"), perSecond.switches)
	t.Set(key(rate, "packets"), perSecond.packets)
	t.Set(key(rate, "syncs"), perSecond.syncs)
	t.Set(key(rate, "write p50"), writes.Quantile(0.5))
	t.Set(key(rate, "write p99"), writes.Quantile(0.99))
	t.Set(key(rate, "read p50"), reads.Quantile(0.5))
	t.Set(key(rate, "read p99"), reads.Quantile(0.99))
	return nil
}

func table(p runner.Plan, chosen []int, troupe, reference report.Values) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s Each cell is troupe / %s.\n\n| load |", report.Conditions(p.Rounds), p.Reference)
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.Title)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 1+len(columns)))
	for _, rate := range chosen {
		fmt.Fprintf(&b, "| %s |", RowTitle(rate))
		for _, c := range columns {
			cell := c.Pair(key(rate, c.Key), troupe, reference)
			if rate == 0 && strings.HasSuffix(c.Title, ", ms") {
				cell = "-"
			}
			fmt.Fprintf(&b, " %s |", cell)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// RowTitle is the first cell of a rate's row.
func RowTitle(rate int) string {
	if rate == 0 {
		return "idle"
	}
	return fmt.Sprintf("%d writes/s", rate)
}

func targets(chosen []int, troupe, etcd report.Values) string {
	var b strings.Builder
	if slices.Contains(chosen, 0) {
		idle := key(0, "cpu")
		fmt.Fprintf(&b, "\nIdle members cost no more than etcd's: %s.\n", report.MetWord(troupe[idle] <= etcd[idle]))
	}
	if slices.Contains(chosen, UsualRate) {
		factor := etcd[key(UsualRate, "cpu")] / troupe[key(UsualRate, "cpu")]
		fmt.Fprintf(&b, "\nAt %s etcd needs %.2f times troupe's CPU. At least %g: %s.\n",
			RowTitle(UsualRate), factor, cpuFactorTarget, report.MetWord(factor >= cpuFactorTarget))
	}
	return b.String()
}
