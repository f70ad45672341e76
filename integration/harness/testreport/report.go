package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

const (
	slowestShown = 10
	reasonsShown = 20
	lineBytesMax = 16 << 20
)

// testID names a test, or a package if Test is empty.
type testID struct{ Package, Test string }

func (id testID) String() string { return id.Package + " " + id.Test }

// event is one line of go test -json.
type event struct {
	testID
	Action, Output string
	Elapsed        float64
}

// parseSkips returns the tests that may skip.
func parseSkips(text string) (map[testID]bool, error) {
	expected := map[testID]bool{}
	for i, line := range strings.Split(text, "\n") {
		switch fields := strings.Fields(line); {
		case len(fields) == 0 || strings.HasPrefix(fields[0], "#"):
		case len(fields) < 3:
			return nil, fmt.Errorf("line %d needs a package, a test and a reason", i+1)
		default:
			expected[testID{fields[0], fields[1]}] = true
		}
	}
	return expected, nil
}

type report struct {
	out      io.Writer
	expected map[testID]bool
	// otherTier, unless it is empty, is the reason of skips that are neither printed nor a problem.
	otherTier string
	// running holds the output of the tests and packages that have not ended.
	running  map[testID][]string
	passed   []event
	failed   int
	skipped  int
	problems []error
}

// summarize reads all events and returns what makes the run unacceptable.
func summarize(in io.Reader, out io.Writer, expected map[testID]bool, otherTier string) error {
	r := report{out: out, expected: expected, otherTier: otherTier, running: map[testID][]string{}}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, lineBytesMax)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			fmt.Fprintln(out, lines.Text())
			continue
		}
		r.add(e)
	}
	slices.SortFunc(r.passed, func(a, b event) int { return cmp.Compare(b.Elapsed, a.Elapsed) })
	for _, e := range r.passed[:min(slowestShown, len(r.passed))] {
		fmt.Fprintf(out, "slowest %6.1fs %s\n", e.Elapsed, e.testID)
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", len(r.passed), r.failed, r.skipped)
	if len(r.passed) == 0 {
		r.problems = append(r.problems, errors.New("no test passed"))
	}
	return errors.Join(append(r.problems, lines.Err())...)
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		r.running[e.testID] = append(r.running[e.testID], e.Output)
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.endPackage(e)
		} else {
			r.endTest(e)
		}
		delete(r.running, e.testID)
	}
}

func (r *report) endTest(e event) {
	top, _, isSubtest := strings.Cut(e.Test, "/")
	switch e.Action {
	case "pass":
		if !isSubtest {
			r.passed = append(r.passed, e)
		}
	case "fail":
		r.failed++
		r.print(e.testID)
		r.problems = append(r.problems, fmt.Errorf("failed: %s%s", e.testID, reasons(r.running[e.testID])))
	case "skip":
		r.skipped++
		if r.belongsToOtherTier(e.testID) {
			return
		}
		r.print(e.testID)
		if !r.expected[e.testID] && !r.expected[testID{e.Package, top}] {
			r.problems = append(r.problems, fmt.Errorf("skipped, which is not expected: %s", e.testID))
		}
	}
}

func (r *report) belongsToOtherTier(id testID) bool {
	isReason := func(line string) bool { return strings.HasSuffix(line, ": "+r.otherTier+"\n") }
	return r.otherTier != "" && slices.ContainsFunc(r.running[id], isReason)
}

func (r *report) endPackage(e event) {
	switch output := r.running[e.testID]; {
	case e.Action == "fail":
		// A timeout or a crash ends no test, and its stacks are in the output of one that was running.
		for _, id := range slices.Collect(maps.Keys(r.running)) {
			if id.Package == e.Package && id.Test != "" {
				r.print(id)
			}
		}
		r.print(e.testID)
		r.problems = append(r.problems, fmt.Errorf("failed: %s", e.Package))
	case e.Action == "pass" && len(output) > 0:
		fmt.Fprint(r.out, output[len(output)-1])
	}
}

func (r *report) print(id testID) { fmt.Fprint(r.out, strings.Join(r.running[id], "")) }

// reasons returns the first lines that a failed test wrote itself. They are repeated at the end of the report, because
// the servers' logs bury them.
func reasons(output []string) string {
	var own []string
	for line := range strings.Lines(strings.Join(output, "")) {
		text := strings.TrimSpace(line)
		if text != "" && !strings.HasPrefix(text, `{"level":`) && !strings.HasPrefix(text, "=== ") {
			own = append(own, fmt.Sprintf("\n\t%.300s", text))
		}
	}
	return strings.Join(own[:min(len(own), reasonsShown)], "")
}
