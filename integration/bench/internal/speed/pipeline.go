package speed

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	// PipelineName selects RunPipeline.
	PipelineName = "pipeline"
	// PipelineTitle describes it in the list.
	PipelineTitle  = "the cost of a call when the client is not the limit, beside an empty gRPC handler"
	pipelineLoads  = "put,guarded,get"
	pipelineRounds = 3
	pipelineCalls  = 90_000
	floorName      = "floor"
)

var pipelineColumns = []report.Figure{
	{Key: "rate", Title: "calls/s", Better: report.Higher},
	{Key: "p99", Title: "p99 ms"},
	{Key: "cpu", Title: "CPU us", Digits: 1},
	{Key: "follower", Title: "of it, one follower", Digits: 1},
	{Key: "allocations", Title: "allocations"},
	{Key: "kB", Title: "kB allocated", Digits: 1},
	{Key: "batch", Title: "calls per sync", Better: report.Neither},
}

// RunPipeline measures each load on each server, one at a time and with fresh data.
func RunPipeline(o runner.Options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	loads, servers := runner.CommaList(cmp.Or(o.Rows, pipelineLoads)), []string{floorName}
	if len(loads) == 0 {
		return fmt.Errorf("-rows names none of %s", pipelineLoads)
	}
	for _, load := range loads {
		if !slices.Contains(runner.CommaList(pipelineLoads), load) {
			return fmt.Errorf("no row %q; %s has %s", load, PipelineName, pipelineLoads)
		}
	}
	for _, kind := range o.Kinds() {
		servers = append(servers, kind.String())
	}
	rounds, results := cmp.Or(o.Rounds, pipelineRounds), map[string][]report.Values{}
	for round := range rounds {
		for _, load := range loads {
			for i := range servers {
				server := servers[(i+round)%len(servers)]
				v, err := pipelineTrial(ctx, o, server, pipeline.Load(load))
				if err != nil {
					return fmt.Errorf("%s on %s: %w", load, server, err)
				}
				results[load+server] = append(results[load+server], v)
				fmt.Fprintf(os.Stderr, "round %d %-7s %-8s %s\n", round+1, load, server,
					runner.Scenario{Figures: pipelineColumns}.Line(v))
			}
		}
	}
	fmt.Println(pipelineTable(results, loads, servers))
	if o.Out == "" {
		return nil
	}
	servers = slices.DeleteFunc(servers, func(s string) bool { return s == harness.Baseline.String() })
	section := fmt.Sprintf("%s nodes=%d tls=%t", PipelineName, o.Nodes, o.TLS)
	return o.Publish(report.NamedSection(section), pipelineTable(results, loads, servers))
}

func pipelineTrial(ctx context.Context, o runner.Options, server string, load pipeline.Load) (report.Values, error) {
	ctx, cancel := context.WithTimeout(ctx, runner.TrialLimit)
	defer cancel()
	dir, remove, err := meter.ScratchDir(ctx, o.Settle)
	if err != nil {
		return nil, err
	}
	defer remove()
	options := o.MemberOptions(filepath.Join(dir, server))
	var target *pipelineTarget
	if server == floorName {
		target, err = startFloor(ctx, options)
	} else {
		kinds := o.Kinds()
		options.Kind = kinds[slices.IndexFunc(kinds, func(k harness.Kind) bool { return k.String() == server })]
		target, err = startPipelineCluster(ctx, options, o.Nodes)
	}
	if err != nil {
		return nil, err
	}
	defer target.stop()
	return target.measure(ctx, load, int(pipelineCalls*o.Scale), o.Profiles)
}

// pipelineTable renders the medians, with one line for each load.
func pipelineTable(results map[string][]report.Values, loads, servers []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s Each cell is %s.\n\n| call |", report.Conditions(len(results[loads[0]+floorName])),
		strings.Join(servers, " / "))
	all := runner.Scenario{Figures: pipelineColumns}
	columns := slices.DeleteFunc(slices.Clone(pipelineColumns), func(c report.Figure) bool {
		return c.Key == "follower" && runner.Medians(all, results[loads[0]+servers[1]])[c.Key] == 0
	})
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.Title)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 1+len(columns)))
	for _, load := range loads {
		fmt.Fprintf(&b, "| %s |", load)
		etcd := runner.Medians(all, results[load+harness.Etcd.String()])
		for _, c := range columns {
			cells := make([]string, len(servers))
			for i, server := range servers {
				value := runner.Medians(all, results[load+server])[c.Key]
				switch {
				case value == 0:
					cells[i] = "-"
				case server == harness.Troupe.String() && etcd != nil:
					cells[i] = c.Better.Show(value, etcd[c.Key], c.Digits)
				default:
					cells[i] = report.FormatValue(value, c.Digits)
				}
			}
			fmt.Fprintf(&b, " %s |", strings.Join(cells, " / "))
		}
		b.WriteString("\n")
	}
	return b.String()
}
