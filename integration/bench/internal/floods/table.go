package floods

import (
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/runner"
)

// floodLoad is what a greedy client does. One without callers stands for no greedy client.
type floodLoad struct {
	name, title string
	callers     int
	call        greedyCall
	// alone and shared add a row of that kind.
	alone, shared bool
}

func floodLoads() []floodLoad {
	sorted := repeated(pb.KV_Range_FullMethodName, oldestKey())
	grant := repeated(pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{TTL: greedyTTL})
	return []floodLoad{
		{name: "none", title: "none"},
		{name: "puts", title: "5,000 puts of 256 bytes", callers: 5000, call: greedyPut(256), alone: true, shared: true},
		{name: "large-puts", title: "500 puts of 200 kB", callers: 500, call: greedyPut(greedyLargeSize), alone: true},
		{name: "gets", title: "5,000 gets", callers: 5000, call: greedyGet, alone: true, shared: true},
		{name: "lists", title: "50 lists of all keys", callers: 50, call: greedyList, alone: true},
		{name: "sorted", title: "200 ranges sorted by create revision, limit 1", callers: 200, call: sorted},
		{name: "txns", title: "200 transactions of a put and a sorted range", callers: 200, call: greedyTxn, shared: true},
		{name: "grants", title: "2,000 lease grants", callers: 2000, call: grant},
		{name: "watches", title: "50 watches of all keys, 5,000 revisions back", callers: 50, call: greedyWatch},
	}
}

// floodKind says who else uses the cluster beside a greedy client. Each kind has a table.
type floodKind string

const (
	besideModest floodKind = "modest"
	greedyAlone  floodKind = "alone"
	twoGreedy    floodKind = "share"
)

var (
	floodPut          = report.Figure{Key: "put", Title: "modest put p99, ms", Digits: 1}
	floodGet          = report.Figure{Key: "get", Title: "modest get p99, ms", Digits: 1}
	floodErrors       = report.Figure{Key: "errors", Title: "modest errors"}
	floodRate         = report.Figure{Key: "rate", Title: "greedy calls/s", Digits: 1, Better: report.Higher}
	floodGreedyErrors = report.Figure{Key: "greedy-errors", Title: "greedy errors"}
	floodShare        = report.Figure{Key: "share", Title: "smaller share, % of the larger", Better: report.Higher}
	floodRateOfFour   = report.Figure{Key: "four", Title: "calls/s on four connections", Digits: 1, Better: report.Neither}
	floodRateOfOne    = report.Figure{Key: "one", Title: "calls/s on one", Digits: 1, Better: report.Neither}
)

// layout returns the head of the first column of the kind's table, and the other columns.
func (k floodKind) layout() (string, []report.Figure) {
	switch k {
	case greedyAlone:
		return "callers of a greedy client alone", []report.Figure{floodRate, floodGreedyErrors}
	case twoGreedy:
		return "callers of each of two greedy clients",
			[]report.Figure{floodShare, floodRateOfFour, floodRateOfOne, floodGreedyErrors}
	default:
		return "callers of the greedy client", []report.Figure{floodPut, floodGet, floodErrors, floodRate, floodGreedyErrors}
	}
}

// floodRow is one measurement on a fresh cluster.
type floodRow struct {
	name string
	kind floodKind
	load floodLoad
}

func (r floodRow) key(column report.Figure) string { return r.name + "/" + column.Key }

func floodRows() []floodRow {
	var modest, alone, shared []floodRow
	for _, load := range floodLoads() {
		modest = append(modest, floodRow{load.name, besideModest, load})
		if load.alone {
			alone = append(alone, floodRow{"alone-" + load.name, greedyAlone, load})
		}
		if load.shared {
			shared = append(shared, floodRow{"share-" + load.name, twoGreedy, load})
		}
	}
	return slices.Concat(modest, alone, shared)
}

// chooseFloodRows returns the rows that the list names, one by one or by kind, in their usual order.
func chooseFloodRows(list string) ([]floodRow, error) {
	all, names := floodRows(), runner.CommaList(strings.ReplaceAll(list, " ", ""))
	for _, name := range names {
		if !slices.ContainsFunc(all, func(r floodRow) bool { return name == r.name || name == string(r.kind) }) {
			return nil, fmt.Errorf("no row %q; -scenario %s -list shows them", name, Name)
		}
	}
	return slices.DeleteFunc(all, func(r floodRow) bool {
		return len(names) > 0 && !slices.Contains(names, r.name) && !slices.Contains(names, string(r.kind))
	}), nil
}

func (f floods) table(p runner.Plan, troupe, reference report.Values, _ bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s Members: %d; scale %g, %v per row. Each cell is troupe / %s.\n",
		report.Conditions(p.Rounds), f.nodes, p.Scale, f.length, p.Reference)
	for i, r := range f.rows {
		head, figures := r.kind.layout()
		if i == 0 || r.kind != f.rows[i-1].kind {
			fmt.Fprintf(&b, "\n| %s |", head)
			for _, c := range figures {
				fmt.Fprintf(&b, " %s |", c.Title)
			}
			fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 1+len(figures)))
		}
		fmt.Fprintf(&b, "| %s |", r.load.title)
		for _, c := range figures {
			fmt.Fprintf(&b, " %s |", c.Pair(r.key(c), troupe, reference))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// ListRows prints the rows.
func ListRows() {
	for _, r := range floodRows() {
		fmt.Printf("%-16s %-6s %s\n", r.name, r.kind, r.load.title)
	}
}
