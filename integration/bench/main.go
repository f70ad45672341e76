// Command bench compares troupe with the official etcd, both alternating in one run on one machine. It prints one
// table; absolute numbers belong to the machine, the ratios are what counts.
//
//	go run ./integration/bench                               the speed table: all rows, five rounds
//	go run ./integration/bench -rows put-100,range-10k -rounds 7
//	go run ./integration/bench -scenario all                 every situation that hurts, once on each server
//	go run ./integration/bench -scenario a,c -scale 0.1      two of them, with a tenth of the load
//	go run ./integration/bench -nodes 3                      the speed table of three members beside three
//	go run ./integration/bench -scenario snapshot            a 1 GB snapshot sent to a new member
//	go run ./integration/bench -tls                          puts and ranges with mutual TLS; also with -nodes 3
//	go run ./integration/bench -scenario idle-tls            the memory of 10,000 idle TLS connections
//	go run ./integration/bench -scenario auth                the cost of tokens, and puts during a flood of logins
//	go run ./integration/bench -scenario failover            from the failure of a leader to the next write
//	go run ./integration/bench -scenario slow-disk           failures and elections while syncs are slow (Linux)
//	go run ./integration/bench -scenario workloads           watch lag, large puts, memory, a Kubernetes mix
//	go run ./integration/bench -scenario scale               maintenance at 0.8 GB and 8 GB; needs 27 GB of disk
//	go run ./integration/bench -scenario kubernetes-5k       the writes and watches of 5,000 nodes; also kubernetes-30k
//	go run ./integration/bench -scenario backup              puts to three members with and without --backup-url
//	go run ./integration/bench -scenario floods              a greedy client beside others; also with -nodes and -rows
//	go run ./integration/bench -scenario pipeline            what a call costs; also with -nodes, -rows, -tls and -pin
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
	"cmp"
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

	"troupe/integration/clustertest"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// roundsDefault is how often the rows of the speed table are played; scenarios are played once unless told otherwise.
const (
	roundsDefault    = 5
	tlsRoundsDefault = 3
)

// options are the flags.
type options struct {
	rows, scenario, only, profiles, out, pgo string
	binary, baseline                         string
	rounds, nodes                            int
	scale                                    float64
	length                                   time.Duration
	list, readers, greedy, tls, settle, etcd bool
	floor, pin                               bool
	capacity                                 capacityOptions
}

func parseOptions() options {
	var o options
	flag.StringVar(&o.rows, "rows", "", "rows of the speed table, floods or pipeline, separated by commas; empty: all")
	flag.StringVar(&o.scenario, "scenario", "",
		"scenarios instead of the table: names from -list, separated by commas, or a group: all (a to h), workloads, auth")
	flag.BoolVar(&o.tls, "tls", false, "the speed table or pipeline with mutual TLS on the client and peer ports")
	flag.IntVar(&o.nodes, "nodes", 1, "members of each cluster in the speed table, floods and pipeline")
	flag.BoolVar(&o.pin, "pin", false, "pipeline: run all members on one processor, and the client on another")
	flag.DurationVar(&o.length, "length", 8*time.Second, "floods: how long each row is measured")
	flag.IntVar(&o.rounds, "rounds", 0, "rounds, each with fresh servers; 0: 5 for rows, 3 with -tls, 1 for scenarios")
	flag.Float64Var(&o.scale, "scale", 1, "factor on the load")
	flag.StringVar(&o.only, "only", "", "troupe, etcd or baseline: measure this one only")
	flag.StringVar(&o.binary, "binary", "", "troupe binary to measure; empty: build one from this source tree")
	flag.StringVar(&o.baseline, "baseline", "", "another troupe binary to measure in etcd's place")
	flag.BoolVar(&o.etcd, "etcd", false, "a scenario with -baseline: measure etcd too, and print a table for each")
	flag.StringVar(&o.profiles, "profiles", "", "directory for CPU and heap profiles of the servers")
	flag.StringVar(&o.out, "out", "", "markdown file whose table is replaced by a summary of this run")
	flag.StringVar(&o.pgo, "pgo", "", "only write a CPU profile of troupe under these loads to a file, for the compiler")
	flag.BoolVar(&o.list, "list", false, "list the rows and scenarios and stop")
	flag.BoolVar(&o.readers, strings.TrimPrefix(readersFlag, "-"), false, "for this program's own use: the second process")
	flag.BoolVar(&o.greedy, strings.TrimPrefix(greedyFlag, "-"), false, "for this program's own use: a greedy client")
	flag.BoolVar(&o.floor, strings.TrimPrefix(floorFlag, "-"), false, "for this program's own use: the empty handlers")
	flag.BoolVar(&o.settle, "settle", true, "wait for an idle machine before each trial of a scenario")
	o.capacity.declare(flag.CommandLine)
	flag.Parse()
	return o
}

func (o options) validate() error {
	switch {
	case o.nodes < 1 || o.nodes > nodesMax:
		return fmt.Errorf("-nodes %d: must be from 1 to %d", o.nodes, nodesMax)
	case o.nodes > 1 && o.scenario != "" && o.scenario != floodsName && o.scenario != pipelineName:
		return errors.New("-nodes applies to floods, pipeline and the speed table only: others start their own members")
	case o.pin && o.scenario != pipelineName:
		return errors.New("-pin applies to pipeline only")
	case o.scenario == floodsName && o.out != "" && o.rows != "":
		return errors.New("-out replaces all tables of floods: leave out -rows")
	case o.scenario == floodsName && o.length <= 0:
		return errors.New("-length must be positive")
	case o.tls && (o.scenario != "" && o.scenario != pipelineName || o.pgo != ""):
		return errors.New("-tls applies to pipeline and the speed table only")
	case len(o.kinds()) == 0:
		return fmt.Errorf("-only %s: must be troupe or %s", o.only, o.reference())
	case o.etcd && (o.baseline == "" || o.scenario == ""):
		return errors.New("-etcd needs -baseline and -scenario")
	case o.reference() != harness.Etcd && o.out != "":
		return errors.New("-out records comparisons with etcd: leave out -baseline, or add -etcd")
	case o.out != "" && namesWorkload(o.scenario):
		return errors.New("-out replaces the whole table of workloads: use -scenario workloads")
	case o.scenario == backupName && (o.only != "" || o.baseline != ""):
		return errors.New("-scenario backup compares one troupe binary with itself: leave out -only and -baseline")
	case o.rounds < 0 || o.scale <= 0:
		return errors.New("-rounds and -scale must be positive")
	}
	return nil
}

// place returns the section of the -out file that this run replaces.
func (o options) place() place {
	switch {
	case o.scenario == floodsName && o.nodes > 1:
		return namedPlace(fmt.Sprintf("%s %d members", floodsName, o.nodes))
	case o.scenario == snapshotName, o.scenario == idleTLSName, o.scenario == failoverName, o.scenario == slowDiskName,
		o.scenario == workloadsName, o.scenario == scaleName, strings.HasPrefix(o.scenario, authName),
		o.scenario == backupName, o.scenario == floodsName, slices.Contains(capacityNames, o.scenario):
		return namedPlace(o.scenario)
	case o.scenario != "":
		return scenarioPlace
	case o.tls && o.nodes > 1:
		return namedPlace(fmt.Sprintf("tls %d members", o.nodes))
	case o.tls:
		return namedPlace("tls")
	case o.nodes > 1:
		return namedPlace(fmt.Sprintf("%d members", o.nodes))
	}
	return speedPlace
}

// tableRows returns all rows of the speed table that the flags select.
func (o options) tableRows() []row {
	if o.tls {
		return tlsRows(o.nodes)
	}
	return rowsFor(o.nodes)
}

func run() error {
	o := parseOptions()
	if err := o.validate(); err != nil {
		return err
	}
	if err := errors.Join(
		useBinary("TROUPE_TEST_BINARY", o.binary), useBinary("TROUPE_BASELINE_BINARY", o.baseline),
	); err != nil {
		return err
	}
	switch {
	case o.readers:
		return serveReaders(os.Stdin, os.Stdout)
	case o.greedy:
		return serveGreedy(os.Stdin, os.Stdout)
	case o.floor:
		return serveFloor(flag.Arg(0), flag.Arg(1), flag.Arg(2))
	case o.list && o.scenario == floodsName:
		for _, r := range floodRows() {
			fmt.Printf("%-16s %-6s %s\n", r.name, r.kind, r.load.title)
		}
		return nil
	case o.list:
		for _, r := range o.tableRows() {
			fmt.Printf("%-16s %s\n", r.name, r.title)
		}
		named := append(authScenarios(), snapshotScenario(), idleTLSScenario(), failoverScenario(), scaleScenario(),
			slowDiskScenario())
		for _, s := range slices.Concat(allScenarios(), workloadScenarios(), named, o.capacity.scenarios()) {
			fmt.Printf("%-16s %s\n", s.letter, s.title)
		}
		fmt.Printf("%-16s %s\n", backupName, backupTitle)
		fmt.Printf("%-16s %s\n", floodsName, floodsTitle)
		fmt.Printf("%-16s %s\n", pipelineName, pipelineTitle)
		return nil
	case o.pgo != "":
		return makeProfile(o)
	case o.scenario == backupName:
		return runBackup(o)
	case o.scenario == pipelineName:
		return runPipeline(o)
	case o.scenario != "":
		return runScenarios(o)
	default:
		return runRows(o)
	}
}

// useBinary passes a binary, if one is given, to the harness. Servers start in another working directory.
func useBinary(variable, path string) error {
	if path == "" {
		return nil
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

func runRows(o options) error {
	rows, err := chooseRows(o.tableRows(), o.rows)
	if err != nil {
		return err
	}
	rounds := cmp.Or(o.rounds, roundsDefault)
	if o.tls {
		rounds = cmp.Or(o.rounds, tlsRoundsDefault)
	}
	results := newResults(rows, o.reference())
	for round := range rounds {
		if err := runRound(round, rows, o, results); err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
	}
	if o.only != "" {
		return nil // its lines were all there is to show; a table compares
	}
	table := results.table(rounds)
	fmt.Println(table)
	if o.out != "" {
		return writeTable(o.out, o.place(), results.brief(rounds))
	}
	return nil
}

// reference returns the server that troupe is compared with.
func (o options) reference() harness.Kind {
	if o.baseline != "" && !o.etcd {
		return harness.Baseline
	}
	return harness.Etcd
}

// kinds gives the servers that are wanted.
func (o options) kinds() []harness.Kind {
	all := []harness.Kind{harness.Troupe, o.reference()}
	if o.etcd {
		all = append(all, harness.Baseline)
	}
	return slices.DeleteFunc(all, func(k harness.Kind) bool { return o.only != "" && k.String() != o.only })
}

// runScenarios plays the scenarios and prints their table, failures in it. A table with failures is not written to the
// file.
func runScenarios(o options) error {
	scenarios, err := chooseScenarios(o.scenario)
	if slices.Contains(capacityNames, o.scenario) {
		scenarios, err = o.capacity.choose(o.scenario)
	}
	if o.scenario == floodsName {
		scenarios, err = chooseFloods(o)
	}
	if err != nil {
		return err
	}
	p := plan{
		scenarios: scenarios, kinds: o.kinds(), scale: o.scale, rounds: cmp.Or(o.rounds, 1), profiles: o.profiles,
		reference: o.reference(), settles: o.settle,
	}
	// An interrupted trial still stops its servers and removes their data.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	result, err := p.play(ctx)
	fmt.Println(p.table(result))
	if o.etcd {
		earlier := p
		earlier.reference = harness.Baseline
		fmt.Println(earlier.table(result))
	}
	if err == nil && o.out != "" {
		return writeTable(o.out, o.place(), p.brief(result))
	}
	return err
}

// chooseRows gives the rows with the names, in their usual order.
func chooseRows(all []row, names string) ([]row, error) {
	if names == "" {
		return all, nil
	}
	wanted := map[string]bool{}
	for _, name := range strings.Split(names, ",") {
		wanted[strings.TrimSpace(name)] = true
	}
	var chosen []row
	for _, r := range all {
		if wanted[r.name] {
			chosen = append(chosen, r)
			delete(wanted, r.name)
		}
	}
	for name := range wanted {
		return nil, fmt.Errorf("no row %q; -list shows them", name)
	}
	return chosen, nil
}

// runRound starts fresh servers and runs every row on each.
func runRound(round int, rows []row, o options, results *results) error {
	dir, remove, err := scratchDir(context.Background(), true)
	if err != nil {
		return err
	}
	defer remove()
	order := o.kinds()
	if round%2 == 1 {
		slices.Reverse(order)
	}
	servers := map[harness.Kind]cluster{}
	for _, kind := range order {
		c, err := startCluster(o.memberOptions(filepath.Join(dir, kind.String())), clustertest.Of(o.nodes, kind)...)
		if err != nil {
			return err
		}
		defer c.close()
		if err := preload(c[0]); err != nil {
			return fmt.Errorf("preload %s: %w", kind, err)
		}
		servers[kind] = c
	}
	for _, r := range rows {
		played, err := playRow(r, servers, order, o)
		if err != nil {
			return err
		}
		for _, kind := range order {
			s := merge(played[kind])
			results.add(r.name, kind, s)
			fmt.Fprintf(os.Stderr, "round %d %-16s %-6s %9.0f ops/s  p50 %7.3f ms  p99 %8.3f ms  %7.1f us CPU/op\n",
				round+1, r.name, kind, s.rate, s.p50, s.p99, s.cpu)
		}
	}
	return nil
}

// piecesPerRow is into how many pieces a row is cut.
const piecesPerRow = 4

// playRow plays a row piece by piece, and gives the samples of each server. Where profiles are wanted it is one piece,
// because a profile is taken of a whole one.
func playRow(r row, servers map[harness.Kind]cluster, order []harness.Kind, o options) (
	map[harness.Kind][]sample, error,
) {
	pieces := piecesPerRow
	if o.profiles != "" {
		pieces = 1
	}
	played := map[harness.Kind][]sample{}
	order = slices.Clone(order)
	for range pieces {
		for _, kind := range order {
			finish := servers[kind].profile(o.profiles, r.name)
			s, err := measure(servers[kind], r, o.scale/float64(pieces))
			finish()
			if err != nil {
				return nil, fmt.Errorf("%s on %s: %w", r.name, kind, err)
			}
			played[kind] = append(played[kind], s)
		}
		slices.Reverse(order)
	}
	return played, nil
}

// memberOptions returns the settings that the flags ask of every member.
func (o options) memberOptions(dir string) harness.Options {
	member := harness.Options{Dir: dir}
	if o.tls {
		member.CA = testpki.NewCA("bench")
	}
	if o.profiles != "" {
		member.Args = []string{pprofFlag}
	}
	return member
}
