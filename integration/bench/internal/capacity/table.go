package capacity

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
	"troupe/integration/harness"
)

const (
	smallMiB, largeMiB = 256, 1024
	// connectionsMax leaves some of 20,000 file descriptors to the member's and this program's other needs.
	connectionsMax = 18_000
)

// step brings a load to a size, and checks that the member serves it. It reports errors to its trial.
type step func(size int)

// load is one way to use a member's memory.
type load struct {
	name, title string
	// prepare writes what the load needs to a fresh member.
	prepare func(t *trial) (step, error)
	// grows says that a step keeps its clients, so that a larger one can follow on the same member.
	grows bool
	// small and large are about what etcd serves in the two containers. Searches begin there.
	small, large int
	// sizeMax ends every search, for lack of file descriptors or of time.
	sizeMax int
}

func loads() []load {
	return []load{
		{name: "clients", title: "clients with a lease and a watch", prepare: prepareClients, grows: true,
			small: 2300, large: 9800, sizeMax: connectionsMax},
		{name: "json", title: "JSON watches", prepare: prepareJSONWatches, grows: true,
			small: 2400, large: 10_000, sizeMax: connectionsMax},
		{name: "calls", title: "asynchronous puts on one connection", prepare: prepareCalls,
			small: 16_104, large: 14_000, sizeMax: 200_000},
		{name: "lists", title: "lists of 8 MB on slow links", prepare: prepareLists,
			small: 13, large: 65, sizeMax: 400},
		{name: "suspended", title: "suspended watchers of a 1 MB value", prepare: prepareSuspended,
			small: 42, large: 210, sizeMax: 1000},
		{name: "lagging", title: "lagging watch streams", prepare: prepareLagging, grows: true,
			small: 1060, large: 4400, sizeMax: 20_000},
	}
}

// row is a load in a container.
type row struct {
	load                load
	containerMiB, guess int
}

func (r row) name() string { return fmt.Sprint(r.load.name, "-", r.containerMiB) }

// selectedBy reports whether a word of -rows names the row, its load or its container.
func (r row) selectedBy(word string) bool {
	return word == r.name() || word == r.load.name || word == strconv.Itoa(r.containerMiB)
}

func allRows() []row {
	var rows []row
	for _, l := range loads() {
		rows = append(rows, row{l, smallMiB, l.small}, row{l, largeMiB, l.large})
	}
	return rows
}

// chooseRows returns the rows that the list selects, in their usual order.
func chooseRows(list string) ([]row, error) {
	rows := allRows()
	words := runner.CommaList(strings.ReplaceAll(list, " ", ""))
	for _, word := range words {
		if !slices.ContainsFunc(rows, func(r row) bool { return r.selectedBy(word) }) {
			return nil, fmt.Errorf("no row %q; -scenario %s -list shows them", word, Name)
		}
	}
	return slices.DeleteFunc(rows, func(r row) bool {
		return len(words) > 0 && !slices.ContainsFunc(words, r.selectedBy)
	}), nil
}

// ListRows prints the rows.
func ListRows() {
	for _, r := range allRows() {
		fmt.Printf("%-16s %s, in %d MiB\n", r.name(), r.load.title, r.containerMiB)
	}
}

// table renders the first rows, as many as have results.
func table(rows []row, all []results, reference harness.Kind, rounds int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s The largest size without an error, to within 10 %%. Pairs are troupe / %s.\n\n",
		report.Conditions(rounds), reference)
	fmt.Fprintf(&b, "| load | container, MiB | troupe | %s | peak anonymous MiB | beyond that size |\n", reference)
	b.WriteString("|---|---|---|---|---|---|\n")
	for i, found := range all {
		ours := found.cells(harness.Troupe)
		theirs := found.cells(reference)
		troupe, measured := found[harness.Troupe]
		if measured && report.Higher.Loses(float64(troupe.size), float64(found[reference].size)) {
			ours.size = "**" + ours.size + "**"
		}
		fmt.Fprintf(&b, "| %s | %d | %s | %s | %s / %s | %s / %s |\n", rows[i].load.title, rows[i].containerMiB,
			ours.size, theirs.size, ours.peak, theirs.peak, ours.beyond, theirs.beyond)
	}
	return b.String()
}

// cells are one server's part of a line of the table.
type cells struct{ size, peak, beyond string }

func (all results) cells(kind harness.Kind) cells {
	r, measured := all[kind]
	if !measured {
		return cells{"-", "-", "-"}
	}
	c := cells{strconv.Itoa(r.size), report.FormatValue(r.peakMiB, 0), string(r.beyond)}
	if r.beyond == untried {
		c.size = "at least " + c.size
	}
	if r.size == 0 {
		c.peak = "-"
	}
	return c
}
