// Package costs measures what a fixed amount of each main kind of work costs a server, and names the costs that are
// higher than another server's. A release compares itself with the last one in this way.
package costs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

const (
	// Name selects Run.
	Name = "costs"
	// Title describes it in the list.
	Title = "CPU, allocations and system calls of calls, watchers, lists, logins, compactions and snapshots"

	defaultRounds = 3
)

// columns are sums over the members, for one unit of work.
var columns = []report.Figure{
	{Key: "cpu", Title: "CPU us", Digits: 1},
	{Key: "allocations", Title: "allocations", Digits: 1},
	{Key: "kB", Title: "kB allocated", Digits: 2},
	{Key: "calls", Title: "system calls", Digits: 3},
}

// latencyColumns are those of a timed load.
var latencyColumns = []report.Figure{
	{Key: "p50", Title: "p50 ms", Digits: 2},
	{Key: "p99", Title: "p99 ms", Digits: 2},
}

// Run measures the loads on each server, and prints a table for each that troupe is compared with. A higher cost is
// reported, and is no error.
func Run(o runner.Options) error {
	scenarios, err := choose(o.Rows)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	p := o.Plan(scenarios, defaultRounds)
	played, err := p.Play(ctx)
	if err != nil {
		return err
	}
	references := []harness.Kind{p.Reference}
	if o.Etcd {
		references = append(references, harness.Baseline)
	}
	for _, reference := range references {
		fmt.Printf("\n%s\n", table(p, played, reference))
		if o.Only == "" {
			fmt.Println(summarize(p, played, reference))
		}
	}
	if o.Out == "" {
		return nil
	}
	return o.Publish(report.NamedSection(Name), table(p, played, p.Reference))
}

// choose returns the loads that rows names, in full or by their first word. Without rows it returns all.
func choose(rows string) ([]runner.Scenario, error) {
	var names []string
	for _, l := range loads {
		names = append(names, l.name)
	}
	wanted := runner.CommaList(rows)
	for _, row := range wanted {
		if !slices.ContainsFunc(loads, func(l load) bool { return l.isNamed(row) }) {
			return nil, fmt.Errorf("no row %q; %s has %s", row, Name, strings.Join(names, ", "))
		}
	}
	var chosen []runner.Scenario
	for _, l := range loads {
		if len(wanted) == 0 || slices.ContainsFunc(wanted, l.isNamed) {
			chosen = append(chosen, runner.Scenario{Name: l.name, Title: l.unit, Figures: l.figures(), Play: l.play})
		}
	}
	return chosen, nil
}

func (l load) figures() []report.Figure {
	if l.timed {
		return slices.Concat(columns, latencyColumns)
	}
	return columns
}

func (l load) isNamed(row string) bool {
	firstWord, _, _ := strings.Cut(l.name, "-")
	return row == l.name || row == firstWord
}

// trial is one load on a fresh cluster. Its Server is the leader.
type trial struct {
	*runner.Trial
	members runner.Cluster
	units   int
}

func (l load) play(base *runner.Trial) error {
	base.Server.Close() // only its kind and directory are needed
	options := runner.Options{TLS: l.tls, Profiles: base.Profiles}.MemberOptions(base.Server.Dir)
	options.Args = append(options.Args, l.args...)
	members, err := runner.StartCluster(options, clustertest.Of(cmp.Or(l.members, 1), base.Server.Kind)...)
	if err != nil {
		return err
	}
	defer members.Close()
	base.Server = members[0]
	t := &trial{Trial: base, members: members, units: base.Count(l.units, 2)}
	if _, err := members.LeadFromFirst(t.Ctx); err != nil {
		return err
	}
	return l.run(t)
}

// measure sets the figures to what the members spend on the work, including any member that the work adds.
//
// A scrape, which tells the allocations, costs as much as a small piece of work. So it lies outside the time whose CPU
// counts.
func (t *trial) measure(work func() error) error {
	if err := t.Sleep(runner.WorkBehind); err != nil {
		return err
	}
	spent := report.Values{}
	if err := errors.Join(t.addAllocations(spent, -1), t.addCPU(spent, -1)); err != nil {
		return err
	}
	defer t.members.Profile(t.Profiles, Name)()
	if err := work(); err != nil {
		return err
	}
	err := errors.Join(t.Sleep(runner.WorkBehind), t.addCPU(spent, 1), t.addAllocations(spent, 1))
	for _, c := range columns {
		t.Set(c.Key, spent[c.Key]/float64(t.units))
	}
	return err
}

func (t *trial) setLatencies(l meter.Latencies) {
	t.Set("p50", l.Quantile(0.5))
	t.Set("p99", l.Quantile(0.99))
}

// addCPU adds or subtracts the CPU time and the system calls that the members have used since they started.
func (t *trial) addCPU(sum report.Values, sign float64) error {
	for _, member := range t.members {
		scheduled, errCPU := meter.Scheduled(member.Pid())
		calls, errCalls := meter.ReadsAndWrites(member.Pid())
		if err := errors.Join(errCPU, errCalls); err != nil {
			return err
		}
		sum["cpu"] += sign * float64(scheduled.CPU.Microseconds())
		sum["calls"] += sign * float64(calls)
	}
	return nil
}

// addAllocations does the same with their allocations.
func (t *trial) addAllocations(sum report.Values, sign float64) error {
	for _, member := range t.members {
		metrics, err := rpc.Scrape(member.HTTPClient(), member.HTTPURL())
		if err != nil {
			return err
		}
		sum["allocations"] += sign * metrics["go_memstats_mallocs_total"]
		sum["kB"] += sign * metrics["go_memstats_alloc_bytes_total"] / 1000
	}
	return nil
}

// table renders the medians, with one line for each load. The latencies of a timed load follow in a sentence.
func table(p runner.Plan, played *runner.Played, reference harness.Kind) string {
	var b, latencies strings.Builder
	fmt.Fprintf(&b, "%s Each cell is troupe / %s.\n\n| row | cost of |", report.Conditions(p.Rounds), reference)
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.Title)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 2+len(columns)))
	for _, s := range p.Scenarios {
		ours := runner.Medians(s, played.Values[s.Name][harness.Troupe])
		theirs := runner.Medians(s, played.Values[s.Name][reference])
		fmt.Fprintf(&b, "| %s | %s |", s.Name, s.Title)
		for _, c := range columns {
			fmt.Fprintf(&b, " %s |", c.Pair(c.Key, ours, theirs))
		}
		b.WriteString("\n")
		var pairs []string
		for _, c := range s.Figures[len(columns):] {
			pairs = append(pairs, c.Title+" "+c.Pair(c.Key, ours, theirs))
		}
		if len(pairs) > 0 {
			fmt.Fprintf(&latencies, "\nLatency in the row `%s`: %s.\n", s.Name, strings.Join(pairs, ", "))
		}
	}
	return b.String() + latencies.String()
}

// summarize names, in one line, each cost whose median is higher by more than noise. It leaves out those whose rounds
// overlap with the reference's, because a few of so many figures always differ by chance.
func summarize(p runner.Plan, played *runner.Played, reference harness.Kind) string {
	var dearer []string
	for _, s := range p.Scenarios {
		var rises []string
		for _, c := range s.Figures {
			ourLowest, ours, _ := runner.Spread(played.Values[s.Name][harness.Troupe], c.Key)
			_, theirs, theirHighest := runner.Spread(played.Values[s.Name][reference], c.Key)
			if report.Lower.Loses(ours, theirs) && ourLowest > theirHighest {
				rises = append(rises, fmt.Sprintf("%s +%.0f %%", c.Title, 100*(ours/theirs-1)))
			}
		}
		if len(rises) > 0 {
			dearer = append(dearer, fmt.Sprintf("%s (%s)", s.Name, strings.Join(rises, ", ")))
		}
	}
	return fmt.Sprintf("dearer than %s: %s", reference, cmp.Or(strings.Join(dearer, ", "), "nothing"))
}
