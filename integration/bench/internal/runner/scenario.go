package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/report"
	"troupe/integration/harness"
)

// TrialLimit ends a scenario on one server that does not come to its end.
const TrialLimit = 4 * time.Minute

// Scenario is one situation that hurts users, played on both servers in turn.
type Scenario struct {
	Name, Title string
	Figures     []report.Figure
	// Headlines are the keys of the figures that the scenario is about. The manual shows them, and every other figure
	// in which troupe is worse.
	Headlines []string
	// Limit, if set, replaces TrialLimit.
	Limit time.Duration
	// Play runs the situation against the trial's server and reports each figure with trial.set.
	Play func(t *Trial) error
	// Table, if set, renders the medians in a layout of its own, and the figures are not shown one by one. With brief
	// it renders those for the manual.
	Table func(p Plan, troupe, reference report.Values, brief bool) string
}

// Plan is what the flags say about the scenarios.
type Plan struct {
	Scenarios []Scenario
	Kinds     []harness.Kind
	Reference harness.Kind
	Scale     float64
	Rounds    int
	Profiles  string
	// Settles waits for an idle machine before each trial.
	Settles bool
}

// Played holds what every trial gave: by letter and server, one entry per round.
type Played struct {
	Values   map[string]map[harness.Kind][]report.Values
	Failures map[string]map[harness.Kind]error
}

// Play runs all rounds of all scenarios, the servers one after the other and in changing order. A scenario that fails
// on a server is shown as failed, and the others are played all the same; the error then tells the number of failures.
func (p Plan) Play(ctx context.Context) (*Played, error) {
	result := &Played{
		Values:   map[string]map[harness.Kind][]report.Values{},
		Failures: map[string]map[harness.Kind]error{},
	}
	failed := 0
	for number, s := range p.Scenarios {
		result.Values[s.Name] = map[harness.Kind][]report.Values{}
		result.Failures[s.Name] = map[harness.Kind]error{}
		for round := range p.Rounds {
			fmt.Fprintf(os.Stderr, "(%s) %s, round %d\n", s.Name, s.Title, round+1)
			for i := range p.Kinds {
				kind := p.Kinds[(i+number+round)%len(p.Kinds)]
				begin := time.Now()
				v, err := p.Trial(ctx, s, kind)
				if ctx.Err() != nil {
					return result, context.Cause(ctx)
				}
				if err != nil {
					failed++
					result.Failures[s.Name][kind] = err
					fmt.Fprintf(os.Stderr, "    %-6s FAILED: %v\n", kind, err)
					continue
				}
				result.Values[s.Name][kind] = append(result.Values[s.Name][kind], v)
				fmt.Fprintf(os.Stderr, "    %-6s %s (%.0f s)\n", kind, s.Line(v), time.Since(begin).Seconds())
			}
		}
	}
	if failed > 0 {
		return result, fmt.Errorf("%d trials failed", failed)
	}
	return result, nil
}

// Line shows all figures of one trial.
func (s Scenario) Line(v report.Values) string {
	if s.Table != nil {
		return "done"
	}
	var parts []string
	for _, f := range s.Figures {
		parts = append(parts, f.Key+" "+report.FormatValue(v[f.Key], f.Digits))
	}
	return strings.Join(parts, ", ")
}

// Trial plays a scenario on one server.
func (p Plan) Trial(ctx context.Context, s Scenario, kind harness.Kind) (report.Values, error) {
	dir, remove, err := meter.ScratchDir(ctx, p.Settles)
	if err != nil {
		return nil, err
	}
	defer remove()
	options := harness.Options{Kind: kind, Dir: filepath.Join(dir, kind.String())}
	if p.Profiles != "" {
		options.Args = []string{PprofFlag}
	}
	server, err := harness.NewServer(options)
	if err != nil {
		return nil, err
	}
	defer server.Close()
	if err := server.Run(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(s.Limit, TrialLimit))
	defer cancel()
	t := &Trial{Ctx: ctx, Server: server, Scale: p.Scale, Values: report.Values{FailedKey: 0}}
	if p.Profiles != "" {
		t.Profiles = filepath.Join(p.Profiles, s.Name+"-"+kind.String())
	}
	if err := s.Play(t); err != nil {
		if !t.Server.Running() {
			err = errors.Join(err, fmt.Errorf("the server has ended:\n%s", t.Server.Log().Ending()))
		}
		return nil, err
	}
	for _, f := range s.Figures {
		if _, ok := t.Values[f.Key]; !ok {
			return nil, fmt.Errorf("scenario %s did not measure %q", s.Name, f.Key)
		}
	}
	return t.Values, nil
}
