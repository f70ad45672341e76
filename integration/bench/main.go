// Command bench compares troupe with the official etcd, both alternating in one run on one machine. It prints one
// table; absolute numbers belong to the machine, the ratios are what counts.
//
//	go run ./integration/bench                               the speed table: all rows, five rounds
//	go run ./integration/bench -rows put-100,range-10k -rounds 7
//	go run ./integration/bench -scenario all                 every situation that hurts, once on each server
//	go run ./integration/bench -scenario b,c -scale 0.1      two of them, with a tenth of the load
//	go run ./integration/bench -scenario failover            what clients see when the leader fails
//	go run ./integration/bench -scenario slow-disk           failures and elections while syncs are slow (Linux)
//	go run ./integration/bench -scenario kubernetes-5k       the writes and watches of 5,000 nodes; also -2k, -30k, -50k
//	go run ./integration/bench -scenario kubernetes-reads    reads that wait for a watch, through restarts and failovers
//	go run ./integration/bench -scenario floods              a greedy client beside others; also with -nodes and -rows
//	go run ./integration/bench -scenario capacity            the largest loads in 256 MiB and 1 GiB; also with -rows
//	go run ./integration/bench -scenario pipeline            what a call costs; also with -nodes, -rows and -tls
//	go run ./integration/bench -scenario ordinary            three members at a usual load; also with -rows 0,400
//	go run ./integration/bench -scenario ordinary ./a ./b    the same, with further binaries of troupe
//	go run ./integration/bench -scenario costs               CPU, allocations and system calls; also with -rows watchers
//	go run ./integration/bench -scenario growth              each of eight loads, and ten times as much of it
//	go run ./integration/bench -scenario many-keys           a restart and a new member, with 1.5 million keys
//	go run ./integration/bench -binary new -baseline old     two troupe binaries instead of troupe and etcd
//	go run ./integration/bench -out docs/benchmarks.md       also put a summary into that file
//
// The speed table uses the loads of etcd's own benchmark tool. In each round both servers start on empty directories
// and run side by side. A row is played in pieces of about a second, now on the one, now on the other, so that whatever
// else the machine does meets both; the order changes from piece to piece.
//
// A scenario starts one server at a time, with default settings and an empty directory, and its load comes from this
// program: requests whose latency is measured from this process, mass reading from a second one, so that it disturbs
// neither the latencies nor the server's account.
//
// The server's CPU time is what its process used while the load ran; its peak memory is the high-water mark of the
// resident set. For a cluster both are summed over the members.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"troupe/integration/bench/internal/capacity"
	"troupe/integration/bench/internal/costs"
	"troupe/integration/bench/internal/floods"
	"troupe/integration/bench/internal/growth"
	"troupe/integration/bench/internal/kubernetes"
	"troupe/integration/bench/internal/ordinary"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/bench/internal/speed"
	"troupe/integration/harness"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

const nodesMax = 9

// withRows are the scenarios that take -rows. The first is the speed table.
var withRows = []string{"", floods.Name, capacity.Name, speed.PipelineName, ordinary.Name, costs.Name}

// flags are the command line.
type flags struct {
	runner.Options
	capacity               kubernetes.Options
	binary                 string
	list, readme           bool
	readers, greedy, floor bool
}

func parseOptions() flags {
	var o flags
	flag.StringVar(&o.Rows, "rows", "",
		"rows of the speed table, floods, capacity, pipeline, ordinary or costs, with commas; empty: all")
	flag.StringVar(&o.Scenario, "scenario", "",
		"scenarios instead of the table: names from -list, separated by commas, or all for those with a letter")
	flag.BoolVar(&o.TLS, "tls", false, "pipeline: mutual TLS on the client and peer ports")
	flag.IntVar(&o.Nodes, "nodes", 1, "members of each cluster in floods and pipeline")
	flag.DurationVar(&o.Length, "length", 8*time.Second, "floods: how long each row is measured")
	flag.IntVar(&o.Rounds, "rounds", 0, "rounds, each with fresh servers; 0: 5 for rows, 1 or 3 for scenarios")
	flag.Float64Var(&o.Scale, "scale", 1, "factor on the load")
	flag.StringVar(&o.Only, "only", "", "troupe, etcd or baseline: measure this one only")
	flag.StringVar(&o.binary, "binary", "", "troupe binary to measure; empty: build one from this source tree")
	flag.StringVar(&o.Baseline, "baseline", "", "another troupe binary, or last-release, to measure in etcd's place")
	flag.BoolVar(&o.Etcd, "etcd", false, "a scenario with -baseline: measure etcd too, and print a table for each")
	flag.StringVar(&o.Profiles, "profiles", "", "directory for CPU and heap profiles of the servers")
	flag.StringVar(&o.Out, "out", "", "markdown file whose table is replaced by a summary of this run")
	flag.BoolVar(&o.readme, "readme", false, "only copy the headline figures from docs/benchmarks.md to README.md")
	flag.BoolVar(&o.list, "list", false, "list the rows and scenarios and stop")
	flag.BoolVar(&o.readers, strings.TrimPrefix(rpc.ReadersFlag, "-"), false,
		"for this program's own use: the second process")
	flag.BoolVar(&o.greedy, strings.TrimPrefix(floods.GreedyFlag, "-"), false,
		"for this program's own use: a greedy client")
	flag.BoolVar(&o.floor, strings.TrimPrefix(speed.FloorFlag, "-"), false,
		"for this program's own use: the empty handlers")
	flag.BoolVar(&o.Settle, "settle", true, "wait for an idle machine before each trial or round")
	o.capacity.Declare(flag.CommandLine)
	flag.Parse()
	return o
}

func validate(o runner.Options) error {
	switch {
	case o.Nodes < 1 || o.Nodes > nodesMax:
		return fmt.Errorf("-nodes %d: must be from 1 to %d", o.Nodes, nodesMax)
	case o.Nodes > 1 && o.Scenario != floods.Name && o.Scenario != speed.PipelineName:
		return errors.New("-nodes applies to floods and pipeline only: others start their own members")
	case o.Rows != "" && !slices.Contains(withRows, o.Scenario):
		return fmt.Errorf("-rows applies to the speed table and to %s only", strings.Join(withRows[1:], ", "))
	case o.Scenario == floods.Name && o.Out != "" && o.Rows != "" && o.Rows != "modest":
		return errors.New("-out replaces all tables of floods: leave out -rows, or select modest")
	case (o.Scenario == ordinary.Name || o.Scenario == costs.Name) && o.Out != "" && o.Rows != "":
		return fmt.Errorf("-out replaces the whole table of %s: leave out -rows", o.Scenario)
	case strings.Contains(o.Scenario, growth.Prefix) && o.Out != "":
		return errors.New("-out replaces the whole table of growth: use -scenario growth")
	case o.Scenario == capacity.Name && o.Out != "" && (o.Rows != "" || o.Only != ""):
		return errors.New("-out replaces the whole table of capacity: leave out -rows and -only")
	case o.Scenario == capacity.Name && (o.Profiles != "" || o.Scale != 1):
		return errors.New("-scenario capacity chooses its sizes and ends members early: leave out -scale and -profiles")
	case o.Scenario == floods.Name && o.Length <= 0:
		return errors.New("-length must be positive")
	case o.TLS && o.Scenario != speed.PipelineName:
		return errors.New("-tls applies to pipeline only")
	case len(o.Kinds()) == 0:
		return fmt.Errorf("-only %s: must be troupe or %s", o.Only, o.Reference())
	case o.Etcd && (o.Baseline == "" || o.Scenario == ""):
		return errors.New("-etcd needs -baseline and -scenario")
	case o.Reference() != harness.Etcd && o.Out != "":
		return errors.New("-out records comparisons with etcd: leave out -baseline, or add -etcd")
	case o.Rounds < 0 || o.Scale <= 0:
		return errors.New("-rounds and -scale must be positive")
	}
	return nil
}

func run() error {
	o := parseOptions()
	if err := validate(o.Options); err != nil {
		return err
	}
	if flag.NArg() > 0 && !o.floor && o.Scenario != ordinary.Name {
		return fmt.Errorf("%q is no flag; only -scenario %s takes further binaries", flag.Arg(0), ordinary.Name)
	}
	if err := errors.Join(
		useBinary("TROUPE_TEST_BINARY", o.binary), useBinary("TROUPE_BASELINE_BINARY", o.Baseline),
	); err != nil {
		return err
	}
	switch {
	case o.readers:
		return rpc.ServeReaders(os.Stdin, os.Stdout)
	case o.greedy:
		return floods.ServeGreedy(os.Stdin, os.Stdout)
	case o.floor:
		return speed.ServeFloor(flag.Arg(0), flag.Arg(1), flag.Arg(2))
	case o.list && o.Scenario == floods.Name:
		floods.ListRows()
		return nil
	case o.list && o.Scenario == capacity.Name:
		capacity.ListRows()
		return nil
	case o.list:
		list(o)
		return nil
	case o.readme:
		return writeReadme()
	case o.Scenario == speed.PipelineName:
		return speed.RunPipeline(o.Options)
	case o.Scenario == capacity.Name:
		return capacity.Run(o.Options, sectionOf(o.Options))
	case o.Scenario == ordinary.Name:
		return ordinary.Run(o.Options, flag.Args(), sectionOf(o.Options))
	case o.Scenario == costs.Name:
		return costs.Run(o.Options)
	case o.Scenario != "":
		return runScenarios(o)
	default:
		return speed.RunRows(o.Options, sectionOf(o.Options))
	}
}

// useBinary passes a binary, if one is given, to the harness. Servers start in another working directory.
func useBinary(variable, path string) error {
	if path == "" {
		return nil
	}
	if path == harness.LastRelease.String() {
		built, err := harness.BinaryPath(harness.LastRelease)
		if err != nil {
			return err
		}
		path = built
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if _, err := exec.LookPath(path); err != nil {
		return err
	}
	return os.Setenv(variable, path)
}

// runScenarios plays the scenarios and prints their table, failures in it. A table with failures is not written to the
// file.
func runScenarios(o flags) error {
	scenarios, err := chooseScenarios(o)
	if err != nil {
		return err
	}
	p := o.Plan(scenarios, 1)
	// An interrupted trial still stops its servers and removes their data.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	result, err := p.Play(ctx)
	fmt.Println(p.Table(result))
	if o.Etcd {
		earlier := p
		earlier.Reference = harness.Baseline
		fmt.Println(earlier.Table(result))
	}
	if err == nil && o.Out != "" {
		return o.Publish(sectionOf(o.Options), p.Brief(result))
	}
	return err
}
