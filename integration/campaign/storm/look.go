//go:build long

package storm

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"troupe/integration/harness"
)

const (
	// goroutinesAllowed is how many more goroutines than at the base are no leak: grpc-go runs a call beyond its fixed
	// workers on a goroutine of its own and may keep a fresh worker, and the backend's timers fire on goroutines.
	goroutinesAllowed = 4
	// descriptorsAllowed is for the log: a new segment is prepared before the old one is closed, and retired ones are
	// closed one by one.
	descriptorsAllowed = 3
	// actorsAllowed is for actors: each has a reason to live or is a leak.
	actorsAllowed = 0
)

// Look is what a member holds at one moment.
type Look struct {
	Gauges gauges
	// Series counts the metrics of all types.
	Series      int
	Goroutines  int
	Actors      []string
	Descriptors []string
}

// LookAt reads what a member holds.
func LookAt(ctx context.Context, s *harness.Server) (*Look, error) {
	g, series, err := readGauges(ctx, s)
	if err != nil {
		return nil, err
	}
	actors, err := readActors(ctx, s)
	if err != nil {
		return nil, err
	}
	descriptors, err := ReadDescriptors(s.Pid())
	if err != nil {
		return nil, err
	}
	return &Look{
		Gauges: g, Series: series, Goroutines: int(g["go_goroutines"]), Actors: actors, Descriptors: descriptors,
	}, nil
}

// leftovers names everything that the base did not have.
func (l *Look) leftovers(base *Look) []string {
	found := l.Gauges.leftovers(base.Gauges)
	if l.Goroutines > base.Goroutines+goroutinesAllowed {
		found = append(found, fmt.Sprintf("%d goroutines, were %d", l.Goroutines, base.Goroutines))
	}
	if len(l.Actors) > len(base.Actors)+actorsAllowed {
		found = append(found, fmt.Sprintf("%d actors, were %d; new: %.300v", len(l.Actors), len(base.Actors),
			added(l.Actors, base.Actors)))
	}
	if len(l.Descriptors) > len(base.Descriptors)+descriptorsAllowed {
		found = append(found, fmt.Sprintf("%d open descriptors, were %d; new: %.600v", len(l.Descriptors),
			len(base.Descriptors), added(l.Descriptors, base.Descriptors)))
	}
	return found
}

// added gives what is in now and not in before.
func added(now, before []string) []string {
	return slices.DeleteFunc(slices.Clone(now), func(name string) bool { return slices.Contains(before, name) })
}

// readActors gives the names of all living actors. It looks for objects that have a name and a kind wherever they are,
// so that it does not depend on how the page is laid out.
func readActors(ctx context.Context, s *harness.Server) ([]string, error) {
	text, err := Fetch(ctx, s, "/debug/actors?format=json")
	if err != nil {
		return nil, err
	}
	var page any
	if err := json.Unmarshal([]byte(text), &page); err != nil {
		return nil, fmt.Errorf("/debug/actors: %w", err)
	}
	names := map[string]bool{}
	collectNames(page, names)
	if len(names) == 0 {
		return nil, fmt.Errorf("no actors in /debug/actors: %.300s", text)
	}
	all := make([]string, 0, len(names))
	for name := range names {
		all = append(all, name)
	}
	slices.Sort(all)
	return all, nil
}

func collectNames(part any, names map[string]bool) {
	switch part := part.(type) {
	case []any:
		for _, inner := range part {
			collectNames(inner, names)
		}
	case map[string]any:
		name, named := part["name"].(string)
		if _, kind := part["kind"].(string); named && kind {
			names[name] = true
		}
		for _, inner := range part {
			collectNames(inner, names)
		}
	}
}

// ReadDescriptors gives what the process has open; nothing where the system does not show it.
func ReadDescriptors(pid int) ([]string, error) {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	entries, err := os.ReadDir(dir)
	if os.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var open []string
	for _, entry := range entries {
		if target, err := os.Readlink(dir + "/" + entry.Name()); err == nil { // else it was closed meanwhile
			open = append(open, target)
		}
	}
	slices.Sort(open)
	return open, nil
}

// stacks gives the member's goroutines, the most frequent stacks first.
func stacks(ctx context.Context, s *harness.Server) string {
	text, err := Fetch(ctx, s, "/debug/pprof/goroutine?debug=1")
	if err != nil {
		return err.Error()
	}
	groups := strings.Split(text, "\n\n")
	return strings.Join(groups[:min(len(groups), 12)], "\n\n")
}
