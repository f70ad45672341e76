package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/harness"
)

const (
	pipelineName   = "pipeline"
	pipelineTitle  = "the cost of a call when the client is not the limit, beside an empty gRPC handler"
	pipelineLoads  = "put,guarded,get"
	pipelineRounds = 3
	pipelineCalls  = 90_000
	floorName      = "floor"
)

var pipelineColumns = []figure{
	{key: "rate", title: "calls/s", better: higher},
	{key: "p99", title: "p99 ms"},
	{key: "cpu", title: "CPU us", digits: 1},
	{key: "follower", title: "of it, one follower", digits: 1},
	{key: "allocations", title: "allocations"},
	{key: "kB", title: "kB allocated", digits: 1},
	{key: "batch", title: "calls per sync", better: neither},
}

// runPipeline measures each load on each server, one at a time and with fresh data.
func runPipeline(o options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	loads, servers := commaList(cmp.Or(o.rows, pipelineLoads)), []string{floorName}
	if len(loads) == 0 {
		return fmt.Errorf("-rows names none of %s", pipelineLoads)
	}
	for _, load := range loads {
		if !slices.Contains(commaList(pipelineLoads), load) {
			return fmt.Errorf("no row %q; %s has %s", load, pipelineName, pipelineLoads)
		}
	}
	for _, kind := range o.kinds() {
		servers = append(servers, kind.String())
	}
	rounds, results := cmp.Or(o.rounds, pipelineRounds), map[string][]values{}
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
					scenario{figures: pipelineColumns}.line(v))
			}
		}
	}
	fmt.Println(pipelineTable(results, loads, servers))
	if o.out == "" {
		return nil
	}
	servers = slices.DeleteFunc(servers, func(s string) bool { return s == harness.Baseline.String() })
	return writeTable(o.out, namedPlace(fmt.Sprintf("%s nodes=%d tls=%t pin=%t", pipelineName, o.nodes, o.tls, o.pin)),
		pipelineTable(results, loads, servers))
}

func pipelineTrial(ctx context.Context, o options, server string, load pipeline.Load) (values, error) {
	ctx, cancel := context.WithTimeout(ctx, trialLimit)
	defer cancel()
	dir, remove, err := scratchDir(ctx, o.settle)
	if err != nil {
		return nil, err
	}
	defer remove()
	options := o.memberOptions(filepath.Join(dir, server))
	if o.pin {
		options.Prefix = []string{"taskset", "-c", "0"}
		out, err := exec.Command("taskset", "-apc", "1", strconv.Itoa(os.Getpid())).CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("-pin needs taskset and the processors 0 and 1: %w: %s", err, out)
		}
	}
	var target *pipelineTarget
	if server == floorName {
		target, err = startFloor(ctx, options)
	} else {
		kinds := o.kinds()
		options.Kind = kinds[slices.IndexFunc(kinds, func(k harness.Kind) bool { return k.String() == server })]
		target, err = startPipelineCluster(ctx, options, o.nodes)
	}
	if err != nil {
		return nil, err
	}
	defer target.stop()
	return target.measure(ctx, load, int(pipelineCalls*o.scale), o.profiles)
}

// pipelineTable renders the medians, with one line for each load.
func pipelineTable(results map[string][]values, loads, servers []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s Each cell is %s.\n\n| call |", conditions(len(results[loads[0]+floorName])),
		strings.Join(servers, " / "))
	all := scenario{figures: pipelineColumns}
	columns := slices.DeleteFunc(slices.Clone(pipelineColumns), func(c figure) bool {
		return c.key == "follower" && medians(all, results[loads[0]+servers[1]])[c.key] == 0
	})
	for _, c := range columns {
		fmt.Fprintf(&b, " %s |", c.title)
	}
	fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 1+len(columns)))
	for _, load := range loads {
		fmt.Fprintf(&b, "| %s |", load)
		etcd := medians(all, results[load+harness.Etcd.String()])
		for _, c := range columns {
			cells := make([]string, len(servers))
			for i, server := range servers {
				value := medians(all, results[load+server])[c.key]
				switch {
				case value == 0:
					cells[i] = "-"
				case server == harness.Troupe.String() && etcd != nil:
					cells[i] = c.better.show(value, etcd[c.key], c.digits)
				default:
					cells[i] = formatValue(value, c.digits)
				}
			}
			fmt.Fprintf(&b, " %s |", strings.Join(cells, " / "))
		}
		b.WriteString("\n")
	}
	return b.String()
}
