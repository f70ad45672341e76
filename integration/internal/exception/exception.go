// Package exception keeps account of the cases in which a checker accepts less than a guarantee says.
//
// An excuse can hide a real fault. So each checker declares its own in one List, each describes exactly the case that
// its code accepts, and a run prints how often it has used them. Only an excuse for a limit of troupe quotes the
// manual, and then always the page of known limits. Before you add one, run its case on etcd and on the last release.
// If either does better, it is a fault.
package exception

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
)

// limitsPage is the only page that excuses quote. Its path starts at the repository's root.
const limitsPage = "docs/known-limits.md"

// Exception is one entry of a List. Only a limit of troupe has a quote.
type Exception struct{ description, quote string }

// List is all excuses of one checker.
type List []Exception

// Add declares an excuse for what consensus, another program or the checker cannot do, or for a deliberate difference
// from etcd. The description must stand by itself.
func (l *List) Add(description string) Exception { return l.AddLimit(description, "") }

// AddLimit declares an excuse for a limit of troupe. quote is the words in which docs/known-limits.md admits it.
func (l *List) AddLimit(description, quote string) Exception {
	e := Exception{description, quote}
	*l = append(*l, e)
	return e
}

// CheckQuotes fails for each quote that the page of known limits lacks, and for each description that cites a page.
func (l *List) CheckQuotes(repository fs.FS) error {
	page, err := fs.ReadFile(repository, limitsPage)
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range *l {
		if !strings.Contains(string(page), e.quote) {
			errs = append(errs, fmt.Errorf("%s: %s does not say %q", e.description, limitsPage, e.quote))
		}
		if strings.Contains(e.description, ".md") {
			errs = append(errs, fmt.Errorf("%s: describe the case instead of citing a page", e.description))
		}
	}
	return errors.Join(errs...)
}

// Tally counts the uses of excuses. The zero value is empty, and safe for concurrent use.
type Tally struct {
	mu   sync.Mutex
	uses map[Exception]int
}

// Add counts n uses.
func (t *Tally) Add(e Exception, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.uses == nil {
		t.uses = map[Exception]int{}
	}
	if n > 0 {
		t.uses[e] += n
	}
}

// If returns applies, and counts a use if that is true.
func (t *Tally) If(e Exception, applies bool) bool {
	if applies {
		t.Add(e, 1)
	}
	return applies
}

// Uses returns a copy of the counts.
func (t *Tally) Uses() map[Exception]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.uses)
}

// String has a line for each excuse that was used, the most frequent first.
func (t *Tally) String() string {
	var lines []string
	for e, n := range t.Uses() {
		lines = append(lines, fmt.Sprintf("excused %6d: %s", n, e.description))
	}
	if len(lines) == 0 {
		return "excused nothing"
	}
	slices.Sort(lines)
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}
