// Package excuse keeps account of the cases in which a checker accepts less than a guarantee says.
//
// An excuse can hide a real fault. So each checker declares its own in one List, each quotes the limit that it rests
// on, and a run prints how often it has used them. Before you add one, run its case on etcd and on the last release.
// If either does better, it is a fault.
package excuse

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Excuse is one entry of a List.
type Excuse struct{ name, page, limit string }

// List is all excuses of one checker.
type List []Excuse

// Add declares an excuse. limit quotes the page, whose path starts at the repository's root. That is a page of the
// manual for a limit of troupe, and the checker's own description for a limit of its method.
func (l *List) Add(name, page, limit string) Excuse {
	e := Excuse{name, page, limit}
	*l = append(*l, e)
	return e
}

// CheckQuotes fails for each excuse whose page does not state its limit. Line breaks do not matter.
func (l *List) CheckQuotes(repository fs.FS) error {
	var errs []error
	for _, e := range *l {
		text, err := fs.ReadFile(repository, e.page)
		if err == nil && !strings.Contains(strings.Join(strings.Fields(string(text)), " "), e.limit) {
			err = fmt.Errorf("%s: %s does not say %q", e.name, e.page, e.limit)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Tally counts the uses of excuses. The zero value is empty, and safe for concurrent use.
type Tally struct {
	mu   sync.Mutex
	uses map[Excuse]int
}

// Add counts n uses.
func (t *Tally) Add(e Excuse, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.uses == nil {
		t.uses = map[Excuse]int{}
	}
	if n > 0 {
		t.uses[e] += n
	}
}

// If returns applies, and counts a use if that is true.
func (t *Tally) If(e Excuse, applies bool) bool {
	if applies {
		t.Add(e, 1)
	}
	return applies
}

// Uses returns a copy of the counts.
func (t *Tally) Uses() map[Excuse]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.uses)
}

// String has a line for each excuse that was used, the most frequent first.
func (t *Tally) String() string {
	var lines []string
	for e, n := range t.Uses() {
		lines = append(lines, fmt.Sprintf("excused %6d: %s (%s)", n, e.name, e.page))
	}
	if len(lines) == 0 {
		return "excused nothing"
	}
	slices.Sort(lines)
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}
