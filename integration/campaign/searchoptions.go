package main

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
)

// minutesMax is a year, which keeps the time within a time.Duration.
const minutesMax = 365 * 24 * 60

// options are the keys of the search.
type options struct {
	minutes          float64
	seed             uint64
	jobs             int
	all              bool
	only, skip, logs string
}

// keys sets the defaults, and returns what parses and explains each key.
func (o *options) keys() *flag.FlagSet {
	keys := flag.NewFlagSet("search", flag.ContinueOnError)
	keys.Float64Var(&o.minutes, "minutes", 10, "for how long new pieces begin (default 10)")
	keys.Uint64Var(&o.seed, "seed", rand.Uint64N(seedMax), "decides the seeds of each line (default: a new one)")
	keys.IntVar(&o.jobs, "jobs", runtime.GOMAXPROCS(0), "how many pieces run at once (default: one for each core)")
	keys.BoolVar(&o.all, "all", false, "with true, go on until each line has run once")
	keys.StringVar(&o.only, "only", "", "campaigns or lines, separated by commas (default: all)")
	keys.StringVar(&o.skip, "skip", "", "campaigns or lines not to run")
	keys.StringVar(&o.logs, "logs", os.TempDir(), "the directory for the logs of failures (default: the temporary one)")
	return keys
}

func searchUsage() string {
	usage := "usage: just search [key=value...]; `just search list` lists the lines"
	new(options).keys().VisitAll(func(f *flag.Flag) { usage += fmt.Sprintf("\n  %-8s %s", f.Name, f.Usage) })
	return usage
}

func parseOptions(args []string) (options, error) {
	var o options
	keys := o.keys()
	given := map[string]bool{}
	for _, arg := range args {
		key, value, _ := strings.Cut(arg, "=")
		if value == "" || keys.Set(key, value) != nil {
			return o, fmt.Errorf("the search does not take %q\n%s", arg, searchUsage())
		}
		if given[key] {
			return o, fmt.Errorf("the key %q is given twice", key)
		}
		given[key] = true
	}
	switch {
	case o.jobs < 1:
		return o, errors.New("jobs must be at least 1")
	case !(o.minutes > 0 && o.minutes <= minutesMax || o.minutes == 0 && o.all):
		return o, fmt.Errorf("minutes must be above 0 and at most %d, or 0 with all=true", minutesMax)
	case os.Getenv("TROUPE_TEST_MISTAKE") != "" && os.Getenv("TROUPE_TEST_BINARY") != "":
		return o, errors.New("TROUPE_TEST_MISTAKE cannot be compiled into TROUPE_TEST_BINARY; unset one of them")
	}
	return o, nil
}

// targetsOf returns a target for each line of a table.
func targetsOf(table []campaign) (targets []*target) {
	for _, c := range table {
		for _, t := range c.tests {
			for _, l := range t.lines {
				l.name = path.Join(c.name, l.name)
				targets = append(targets, &target{line: l, tags: t.tags, dir: t.dir})
			}
		}
	}
	return targets
}

// choose keeps the targets that the keys only and skip ask for.
func (o options) choose(targets []*target) ([]*target, error) {
	only := strings.Split(o.only, ",")
	skip := strings.Split(o.skip, ",")
	for _, name := range slices.Concat(only, skip) {
		if name != "" && !slices.ContainsFunc(targets, func(t *target) bool { return t.belongsTo(name) }) {
			return nil, fmt.Errorf("the search has no line %q; `just search list` lists them", name)
		}
	}
	return slices.DeleteFunc(targets, func(t *target) bool {
		return o.only != "" && !slices.ContainsFunc(only, t.belongsTo) || slices.ContainsFunc(skip, t.belongsTo)
	}), nil
}
