package top

import (
	"fmt"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/bytesize"
	"troupe/proto/loadreport"
)

// sumLoad sets f.Load. It adds up the load of each client and each prefix over all members, and lists the connections
// of all members.
func (f *frame) sumLoad() {
	sum := loadreport.Report{Clients: []loadreport.Row{}, Connections: []loadreport.Row{}, Prefixes: []loadreport.Row{}}
	for _, m := range f.Members {
		if m.load != nil {
			sum.Merge(m.Name, m.load)
		}
	}
	sum.SortBy(orders[f.order].figure)
	f.Load = sum
}

// loadLines formats a table of load as a heading and one line for each row. The columns have fixed widths, so that
// several tables line up. On a narrow screen, the only figures are the load and the figure that the rows are sorted by,
// which leaves space for the names.
func (f *frame) loadLines(title string, rows []loadreport.Row, width int) []string {
	columns := "%4s %7s %10s %10s %8s %6s  %s"
	if width < wideColumns {
		columns = "%4s " + orders[f.order].columns + "  %[7]s"
	}
	lines := []string{fmt.Sprintf(columns, "LOAD", "CALLS/S", "IN/S", "OUT/S", "KEYS/S", "WAIT", title)}
	for _, r := range rows {
		r.Member = shorten(r.Member, width)
		name := r.Label()
		if r.Mostly != "" {
			name += ", mostly " + r.Mostly
		}
		if r.Agent != "" && f.view == viewConnections {
			name += ", " + r.Agent
		}
		lines = append(lines, fmt.Sprintf(columns, fmt.Sprintf("%.0f%%", f.Load.Percent(r.Rates)), formatRate(&r.Calls),
			bytesize.Format(int64(r.ReceivedBytes)), bytesize.Format(int64(r.SentBytes)), formatRate(&r.ScannedKeys),
			formatLatency(r.WaitPerCall()), cli.Text(name)))
	}
	return lines
}
