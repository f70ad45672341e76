package speed

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

// roundsDefault is how often the rows of the speed table are played; scenarios are played once unless told otherwise.
const roundsDefault = 5

// RunRows measures and prints the speed table. With -out it also replaces the given section.
func RunRows(o runner.Options, at report.Section) error {
	rows, err := chooseRows(allRows(), o.Rows)
	if err != nil {
		return err
	}
	rounds := cmp.Or(o.Rounds, roundsDefault)
	results := newResults(rows, o.Reference())
	for round := range rounds {
		if err := runRound(round, rows, o, results); err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
	}
	if o.Only != "" {
		return nil // its lines were all there is to show; a table compares
	}
	table := results.table(rounds)
	fmt.Println(table)
	if o.Out != "" {
		return o.Publish(at, results.brief(rounds))
	}
	return nil
}

// runRound starts fresh servers and runs every row on each.
func runRound(round int, rows []row, o runner.Options, results *results) error {
	dir, remove, err := meter.ScratchDir(context.Background(), o.Settle)
	if err != nil {
		return err
	}
	defer remove()
	order := o.Kinds()
	if round%2 == 1 {
		slices.Reverse(order)
	}
	servers := map[harness.Kind]runner.Cluster{}
	for _, kind := range order {
		c, err := runner.StartCluster(o.MemberOptions(filepath.Join(dir, kind.String())), kind)
		if err != nil {
			return err
		}
		defer c.Close()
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

// runsPerRow is into how many pieces a row is cut.
const runsPerRow = 4

// playRow plays a row piece by piece, and gives the samples of each server. Where profiles are wanted it is one piece,
// because a profile is taken of a whole one.
func playRow(r row, servers map[harness.Kind]runner.Cluster, order []harness.Kind, o runner.Options) (
	map[harness.Kind][]sample, error,
) {
	runs := runsPerRow
	if o.Profiles != "" {
		runs = 1
	}
	played := map[harness.Kind][]sample{}
	order = slices.Clone(order)
	for range runs {
		for _, kind := range order {
			finish := servers[kind].Profile(o.Profiles, r.name)
			s, err := measure(servers[kind], r, o.Scale/float64(runs))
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
