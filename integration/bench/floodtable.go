package main

import (
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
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
	list := repeated(pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte(allKeys), RangeEnd: []byte(allKeys)})
	sorted := repeated(pb.KV_Range_FullMethodName, oldestKey())
	grant := repeated(pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{TTL: greedyTTL})
	return []floodLoad{
		{name: "none", title: "none"},
		{name: "puts", title: "5,000 puts of 256 bytes", callers: 5000, call: greedyPut(256), alone: true, shared: true},
		{name: "large-puts", title: "500 puts of 200 kB", callers: 500, call: greedyPut(greedyLargeSize), alone: true},
		{name: "gets", title: "5,000 gets", callers: 5000, call: greedyGet, alone: true, shared: true},
		{name: "lists", title: "50 lists of all keys", callers: 50, call: list, alone: true},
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
	floodPut          = figure{key: "put", title: "modest put p99, ms", digits: 1}
	floodGet          = figure{key: "get", title: "modest get p99, ms", digits: 1}
	floodErrors       = figure{key: "errors", title: "modest errors"}
	floodRate         = figure{key: "rate", title: "greedy calls/s", digits: 1, better: higher}
	floodGreedyErrors = figure{key: "greedy-errors", title: "greedy errors"}
	floodShare        = figure{key: "share", title: "smaller share, % of the larger", better: higher}
	floodRateOfFour   = figure{key: "four", title: "calls/s on four connections", digits: 1, better: neither}
	floodRateOfOne    = figure{key: "one", title: "calls/s on one", digits: 1, better: neither}
)

// layout returns the head of the first column of the kind's table, and the other columns.
func (k floodKind) layout() (string, []figure) {
	switch k {
	case greedyAlone:
		return "callers of a greedy client alone", []figure{floodRate, floodGreedyErrors}
	case twoGreedy:
		return "callers of each of two greedy clients",
			[]figure{floodShare, floodRateOfFour, floodRateOfOne, floodGreedyErrors}
	default:
		return "callers of the greedy client", []figure{floodPut, floodGet, floodErrors, floodRate, floodGreedyErrors}
	}
}

// floodRow is one measurement on a fresh cluster.
type floodRow struct {
	name string
	kind floodKind
	load floodLoad
}

func (r floodRow) key(column figure) string { return r.name + "/" + column.key }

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
	all, names := floodRows(), commaList(strings.ReplaceAll(list, " ", ""))
	for _, name := range names {
		if !slices.ContainsFunc(all, func(r floodRow) bool { return name == r.name || name == string(r.kind) }) {
			return nil, fmt.Errorf("no row %q; -scenario %s -list shows them", name, floodsName)
		}
	}
	return slices.DeleteFunc(all, func(r floodRow) bool {
		return len(names) > 0 && !slices.Contains(names, r.name) && !slices.Contains(names, string(r.kind))
	}), nil
}

func (f floods) table(p plan, troupe, reference values, _ bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s Members: %d; scale %g, %v per row. Each cell is troupe / %s.\n",
		conditions(p.rounds), f.nodes, p.scale, f.length, p.reference)
	for i, r := range f.rows {
		head, figures := r.kind.layout()
		if i == 0 || r.kind != f.rows[i-1].kind {
			fmt.Fprintf(&b, "\n| %s |", head)
			for _, c := range figures {
				fmt.Fprintf(&b, " %s |", c.title)
			}
			fmt.Fprintf(&b, "\n|%s\n", strings.Repeat("---|", 1+len(figures)))
		}
		fmt.Fprintf(&b, "| %s |", r.load.title)
		for _, c := range figures {
			key, ours, theirs := r.key(c), "-", "-"
			if troupe != nil {
				ours = formatValue(troupe[key], c.digits)
			}
			if reference != nil {
				theirs = formatValue(reference[key], c.digits)
			}
			if troupe != nil && reference != nil {
				ours = c.better.show(troupe[key], reference[key], c.digits)
			}
			fmt.Fprintf(&b, " %s / %s |", ours, theirs)
		}
		b.WriteString("\n")
	}
	return b.String()
}
