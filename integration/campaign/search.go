package main

// A randomized test on fixed seeds finds nothing new after its first run. The search gives all such tests new seeds,
// in short pieces, until its time is over. This file decides which line runs next, and reports. testrun.go runs a
// piece, and result.go reads its output.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

const (
	// The seeds of pieces lie above all fixed seeds, and fit into 31 bits.
	seedMin, seedMax = 1_000_000, 2_000_000_000
	// usualTestRun stands in for the time of a piece that has not ended.
	usualTestRun = 30 * time.Second
	// A line stops after triesMax failures, or after so many skips without a pass. More would only repeat them.
	triesMax = 3
)

// target is a line of the table, and what the search has done with it.
type target struct {
	line
	tags, dir string
	// random depends only on the search's seed and the line's name, so that other lines do not shift its seeds.
	random *rand.Rand
	// offset is a random part of usualTestRun. Without it, all short searches would run the same lines.
	offset  time.Duration
	spent   time.Duration
	running int
	ended   [outcomes]int
}

func (t *target) belongsTo(name string) bool { return strings.HasPrefix(t.name+"/", name+"/") }
func (t *target) startsServers() bool        { return strings.HasPrefix(t.dir, "integration/") }
func (t *target) fuzzes() bool               { return strings.HasPrefix(t.run, "^Fuzz") }
func (t *target) testRuns() int              { return t.ended[passed] + t.ended[failed] + t.ended[skipped] }
func (t *target) begun() bool                { return t.running+t.ended[passed]+t.ended[failed] > 0 }

func (t *target) stopped() bool {
	return t.ended[failed] >= triesMax || t.ended[skipped] >= triesMax && t.ended[passed] == 0
}

// timePerWeight is least for the line that is furthest behind its share.
func (t *target) timePerWeight() time.Duration {
	return (t.offset + t.spent + time.Duration(t.running)*usualTestRun) / time.Duration(t.weight)
}

type search struct {
	options
	targets []*target
	out     io.Writer
	results []result
}

func searchCommand(args []string, out io.Writer) error {
	switch strings.Join(args, " ") {
	case "help":
		fmt.Fprintln(out, searchUsage())
		return nil
	case "list":
		for _, t := range targetsOf(campaigns) {
			fmt.Fprintf(out, "%s\t%d\t%s\t./%s\t%s\n", t.name, t.weight, t.tags, t.dir, t.run)
		}
		return nil
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	return searchTable(ctx, campaigns, args, out)
}

func searchTable(ctx context.Context, table []campaign, args []string, out io.Writer) error {
	s, err := newSearch(table, args, out)
	if err != nil {
		return err
	}
	r, err := newRunner(s.logs)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "searching %d lines with minutes=%g seed=%d jobs=%d\n", len(s.targets), s.minutes, s.seed, s.jobs)
	s.runTests(ctx, r.run)
	return errors.Join(s.summarize(), context.Cause(ctx), r.close())
}

func newSearch(table []campaign, args []string, out io.Writer) (*search, error) {
	o, err := parseOptions(args)
	if err != nil {
		return nil, err
	}
	targets, err := o.choose(targetsOf(table))
	if err != nil {
		return nil, err
	}
	for _, t := range targets {
		t.random = rand.New(rand.NewPCG(o.seed, uint64(crc32.ChecksumIEEE([]byte(t.name)))))
		t.offset = time.Duration(t.random.Int64N(int64(usualTestRun)))
	}
	return &search{options: o, targets: targets, out: out}, nil
}

// runTests returns when the time is over and the last piece has ended.
func (s *search) runTests(ctx context.Context, run func(context.Context, testRun) result) {
	end := time.Now().Add(time.Duration(s.minutes * float64(time.Minute)))
	results := make(chan result)
	running := 0
	for {
		t := s.next(time.Now().Before(end))
		switch {
		case t != nil && running < s.jobs && ctx.Err() == nil:
			p := testRun{target: t, seed: seedMin + t.random.Uint64N(seedMax-seedMin)}
			t.running++
			running++
			go func() { results <- run(ctx, p) }()
		case running > 0:
			r := <-results
			r.running--
			running--
			s.record(r)
		default:
			return
		}
	}
}

// next returns the line that should run now, or nil. Real members miss their deadlines if they lack processor time, so
// only one piece for every two cores starts servers.
func (s *search) next(timeLeft bool) *target {
	serverSlots := max(1, min(s.jobs, runtime.GOMAXPROCS(0))/2)
	for _, t := range s.targets {
		if t.startsServers() {
			serverSlots -= t.running
		}
	}
	ready := slices.DeleteFunc(slices.Clone(s.targets), func(t *target) bool {
		return t.stopped() || t.startsServers() && serverSlots <= 0
	})
	slices.SortStableFunc(ready, func(a, b *target) int { return cmp.Compare(a.timePerWeight(), b.timePerWeight()) })
	for _, t := range ready {
		if s.all && !t.begun() {
			return t
		}
	}
	if timeLeft && len(ready) > 0 {
		return ready[0]
	}
	return nil
}

func (s *search) record(r result) {
	r.spent += r.took
	r.ended[r.outcome]++
	fmt.Fprintf(s.out, "%s %-11s %s (%v)\n", time.Now().Format(time.TimeOnly), r.outcome, r.title(),
		r.took.Round(time.Second))
	if r.outcome == failed {
		fmt.Fprintln(s.out, r.detail)
	}
	s.results = append(s.results, r)
}

// notes lists the failures and the skips, each once.
func (s *search) notes() (notes []string) {
	for _, r := range s.results {
		switch {
		case r.outcome == failed:
			notes = append(notes, fmt.Sprintf("failure: %s\n%s", r.title(), r.detail))
		case r.outcome == skipped && r.ended[passed] == 0:
			notes = append(notes, fmt.Sprintf("left out: %s: %s", r.name, r.detail))
		case r.outcome == skipped:
			notes = append(notes, fmt.Sprintf("skipped once: %s: %s", r.title(), r.detail))
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// summarize prints what has run, and returns an error unless some pieces have passed and none has failed.
func (s *search) summarize() error {
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nline\tpieces\tseeds\ttime\tskipped\tfailures")
	var passes, failures, lines int
	for _, t := range s.targets {
		if t.testRuns() == 0 {
			continue
		}
		seeds := t.seeds * uint64(t.testRuns()-t.ended[skipped])
		fmt.Fprintf(table, "%s\t%d\t%d\t%v\t%d\t%d\n", t.name, t.testRuns(), seeds, t.spent.Round(time.Second),
			t.ended[skipped], t.ended[failed])
		passes += t.ended[passed]
		failures += t.ended[failed]
		lines++
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(s.out, "\nseed=%d reached %d of %d lines; pieces: %d passed, %d failed\n", s.seed, lines, len(s.targets),
		passes, failures)
	for _, note := range s.notes() {
		fmt.Fprintln(s.out, note)
	}
	switch {
	case failures > 0:
		return errors.New("the search has found a failure")
	case passes == 0:
		return errors.New("no piece has passed")
	}
	return nil
}
