package top

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/load"
)

// sumLoad adds up the members' clients and prefixes, and lists the connections of all.
func (f *frame) sumLoad() {
	sum := load.Report{Clients: []load.Row{}, Connections: []load.Row{}, Prefixes: []load.Row{}}
	for _, m := range f.Members {
		if m.load == nil {
			continue
		}
		sum.Total.Add(m.load.Total)
		sum.Clients, sum.Prefixes = append(sum.Clients, m.load.Clients...), append(sum.Prefixes, m.load.Prefixes...)
		for _, c := range m.load.Connections {
			c.Member = m.Name
			sum.Connections = append(sum.Connections, c)
		}
	}
	sum.Clients, sum.Prefixes = sumByName(sum.Clients), sumByName(sum.Prefixes)
	figure := orders[f.order].figure
	for _, rows := range [][]load.Row{sum.Clients, sum.Connections, sum.Prefixes} {
		slices.SortStableFunc(rows, func(a, b load.Row) int {
			return cmp.Or(cmp.Compare(figure(b.Rates), figure(a.Rates)), cmp.Compare(b.Weight, a.Weight))
		})
	}
	f.Load = sum
}

// sumByName merges the rows of one name. The heaviest of them says whom or what the name is mostly used with.
func sumByName(rows []load.Row) []load.Row {
	slices.SortFunc(rows, func(a, b load.Row) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(b.Weight, a.Weight))
	})
	sums := []load.Row{}
	for _, r := range rows {
		if last := len(sums) - 1; last >= 0 && sums[last].Name == r.Name {
			sums[last].Add(r.Rates)
		} else {
			sums = append(sums, r)
		}
	}
	return sums
}

// loadLines returns a heading and one line for each row. The columns have fixed widths, so that tables line up.
func (f *frame) loadLines(title string, rows []load.Row, width int) []string {
	const columns = "%4s %7s %10s %10s %8s %6s  %s"
	lines := []string{fmt.Sprintf(columns, "LOAD", "CALLS/S", "IN/S", "OUT/S", "KEYS/S", "WAIT", title)}
	for _, r := range rows {
		name := r.Name
		if r.Member != "" {
			name += " at " + shorten(r.Member, width)
		}
		if host, _, _ := net.SplitHostPort(r.Name); r.Client != "" && r.Client != host {
			name += " (" + r.Client + ")"
		}
		if r.Mostly != "" {
			name += ", mostly " + r.Mostly
		}
		lines = append(lines, fmt.Sprintf(columns, fmt.Sprintf("%.0f%%", f.Load.Percent(r.Rates)), formatRate(&r.Calls),
			cli.Size(int64(r.ReceivedBytes)), cli.Size(int64(r.SentBytes)), formatRate(&r.ScannedKeys),
			formatLatency(r.WaitPerCall()), cli.Text(name)))
	}
	return lines
}
