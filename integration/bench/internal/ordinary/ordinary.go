// Package ordinary measures three members with mutual TLS at the load that most clusters have. Calls then arrive one
// by one, so nothing shares a wake-up or a sync, and a write costs many times what it does in a full pipeline.
//
// A machine's speed can drift by half within minutes, which would hide a gain of 5 %. So all clusters run at once, and
// get the load in turn, in slices of about half a second.
package ordinary

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
	"troupe/integration/testpki"
)

const (
	// Name selects the scenario.
	Name = "ordinary"
	// Title describes it.
	Title = "three members with mutual TLS: idle, at 100 to 1,400 writes a second, in bursts and at full load"
	// UsualRate is the load during the bursts.
	UsualRate = 400

	members = 3
	// slicesPerRow is what each cluster gets at scale 1.
	slicesPerRow = 16
)

// server is what one cluster runs.
type server struct {
	name   string
	kind   harness.Kind
	binary string
}

// Run measures the rows that o selects, on the servers that it selects and on any further binaries of troupe.
func Run(o runner.Options, further []string, section report.Section) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	rows, err := choose(o.Rows)
	if err != nil {
		return err
	}
	servers, err := serversOf(o, further)
	if err != nil {
		return err
	}
	r := results{rows: rows, rounds: cmp.Or(o.Rounds, 1), values: map[cell][]report.Values{}}
	for round := range r.rounds {
		// No server always has the oldest files and memory.
		first := round % len(servers)
		if err := playRound(ctx, o, slices.Concat(servers[first:], servers[:first]), round, r); err != nil {
			return err
		}
	}
	var names []string
	for _, s := range servers {
		names = append(names, s.name)
	}
	fmt.Println(r.tables(names) + r.targets())
	if o.Out == "" {
		return nil
	}
	return o.Publish(section, r.tables([]string{harness.Troupe.String(), harness.Etcd.String()}))
}

func serversOf(o runner.Options, further []string) (servers []server, err error) {
	for _, kind := range o.Kinds() {
		servers = append(servers, server{name: kind.String(), kind: kind})
	}
	for _, name := range further {
		binary, err := filepath.Abs(name)
		if err != nil {
			return nil, err
		}
		servers = append(servers, server{name: name, kind: harness.Troupe, binary: binary})
	}
	return servers, nil
}

// playRound starts a cluster of each server, and adds one value to each of their cells.
func playRound(ctx context.Context, o runner.Options, servers []server, round int, r results) error {
	dir, remove, err := meter.ScratchDir(ctx, o.Settle)
	if err != nil {
		return err
	}
	defer remove()
	var all []*contender
	for i, s := range servers {
		options := harness.Options{Binary: s.binary, Dir: filepath.Join(dir, strconv.Itoa(i)),
			CA: testpki.NewCA("bench"), TunedEtcd: true}
		if o.Profiles != "" {
			options.Args = []string{runner.PprofFlag}
		}
		c, err := startContender(ctx, s, options)
		if err != nil {
			return fmt.Errorf("start %s: %w", s.name, err)
		}
		defer c.close()
		all = append(all, c)
	}
	random := rand.New(rand.NewPCG(1, uint64(round)))
	for _, row := range r.rows {
		fmt.Fprintf(os.Stderr, "round %d: %s\n", round+1, row.title)
		finish := all[0].cluster.Profile(o.Profiles, Name+"-"+row.name)
		tallies, err := playRow(ctx, row, all, max(1, int(o.Scale*slicesPerRow)), random)
		finish()
		if err != nil {
			return fmt.Errorf("%s: %w", row.title, err)
		}
		for i, c := range all {
			at := cell{row.name, c.name}
			r.values[at] = append(r.values[at], tallies[i].figures())
		}
	}
	return nil
}

// playRow gives each contender the same slices, in an order that changes.
func playRow(ctx context.Context, r row, all []*contender, count int, random *rand.Rand) ([]tally, error) {
	tallies := make([]tally, len(all))
	turns := make([]slice, len(all))
	for i, c := range all {
		var err error
		if turns[i], err = r.prepare(ctx, c, count); err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		c.loaded = time.Now()
	}
	if err := sleep(ctx, runner.WorkBehind); err != nil {
		return nil, err
	}
	for range count {
		seed := random.Uint64()
		for _, i := range random.Perm(len(all)) {
			if err := sleep(ctx, r.rest-time.Since(all[i].loaded)); err != nil {
				return nil, err
			}
			if err := turns[i](seed, &tallies[i]); err != nil {
				return nil, fmt.Errorf("%s: %w", all[i].name, err)
			}
			all[i].loaded = time.Now()
		}
	}
	return tallies, nil
}
