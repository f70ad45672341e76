package ordinary

import (
	"context"
	"fmt"
	"slices"
	"time"

	"troupe/integration/bench/internal/pipeline"
	"troupe/integration/bench/internal/runner"
)

// slice gives one cluster its turn. The seed is the same for all clusters.
type slice func(seed uint64, t *tally) error

// row is one load.
type row struct {
	name, title string
	table       *table
	// rest is the least time between two slices of one cluster.
	rest time.Duration
	// prepare is told how many slices will follow.
	prepare func(ctx context.Context, c *contender, count int) (slice, error)
}

// burstRest lets a burst find the members as it would after a quiet time.
const burstRest = 1500 * time.Millisecond

// allRows are played in this order. Logins come last, because they leave authentication on.
var allRows = []row{
	steady(0), steady(100), steady(UsualRate), steady(1400),
	burst("list", "a sorted list of all objects", prepareList),
	burst("compaction", "a compaction of 5,000 versions", prepareCompaction),
	saturated("jump", "a jump from idle to 1,536 guarded writes", pipeline.Guarded, 1536, burstRest),
	saturated("guarded", "guarded writes", pipeline.Guarded, 6000, 0),
	saturated("gets", "gets", pipeline.Get, 15_000, 0),
	burst("logins", "four logins at once", prepareLogins),
}

// choose returns the rows that a list names, or all if it is empty.
func choose(list string) ([]row, error) {
	var known []string
	for _, r := range allRows {
		known = append(known, r.name)
	}
	names := runner.CommaList(list)
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("no row %q in %s; its rows are %v", name, Name, known)
		}
	}
	return slices.DeleteFunc(slices.Clone(allRows), func(r row) bool {
		return len(names) > 0 && !slices.Contains(names, r.name)
	}), nil
}

// RowTitle is the first cell of a rate's row.
func RowTitle(rate int) string {
	if rate == 0 {
		return "idle"
	}
	return fmt.Sprintf("%d writes/s", rate)
}

// steady has so many writes a second, and as many reads.
func steady(rate int) row {
	return row{fmt.Sprint(rate), RowTitle(rate), &steadyTable, 0, func(ctx context.Context, c *contender, _ int) (
		slice, error) {
		return func(seed uint64, t *tally) error { return c.paced(ctx, rate, seed, nil, t) }, nil
	}}
}

// burst makes one expensive call in each slice of the usual load.
func burst(name, title string, prepare func(context.Context, *contender, int) (func() error, error)) row {
	return row{name, title, &burstTable, burstRest, func(ctx context.Context, c *contender, count int) (slice, error) {
		call, err := prepare(ctx, c, count)
		return func(seed uint64, t *tally) error { return c.paced(ctx, UsualRate, seed, call, t) }, err
	}}
}

// saturated fills the leader's pipeline with so many calls in each slice.
func saturated(name, title string, load pipeline.Load, calls int, rest time.Duration) row {
	return row{name, title, &fullTable, rest, func(ctx context.Context, c *contender, _ int) (_ slice, err error) {
		if c.full == nil {
			c.full, err = pipeline.DialFull(ctx, c.cluster[0].Endpoint(), c.cluster[0].TLS)
		}
		return func(_ uint64, t *tally) error { return c.saturated(ctx, load, calls, t) }, err
	}}
}
