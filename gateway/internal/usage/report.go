package usage

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"troupe/proto/loadreport"
)

// rowsMax bounds each list of a Report.
const rowsMax = 50

type (
	// Report is a member's recent load. Its type is in package loadreport because peers and troupectl use it too.
	Report = loadreport.Report
	// Row is one line of a Report.
	Row = loadreport.Row
	// Rates are the figures of a Row.
	Rates = loadreport.Rates
)

func (c *Counts) rates(seconds float64) Rates {
	per := func(n int64) float64 { return float64(n) / seconds }
	return Rates{Weight: per(c.weight()), Calls: per(c.Calls), ReceivedBytes: per(c.ReceivedBytes),
		SentBytes: per(c.SentBytes), ScannedKeys: per(c.ScannedKeys), WaitedSeconds: c.Waited.Seconds() / seconds}
}

func (t *tally) row(seconds float64) Row {
	return Row{Mostly: t.mostly(), Rates: new(t.counts()).rates(seconds)}
}

// Report returns the load of the last 5 to 10 seconds. open yields the open connections with their remote addresses.
func (m *Meter) Report(now time.Duration, open iter.Seq2[string, *Connection]) Report {
	// Divide by at least one second, so that a single call just after the start does not look like a flood.
	seconds := max(min(window+now%window, now-m.began), time.Second).Seconds()
	clients, total := m.clients.rows(now, seconds)
	var connections []Row
	for remote, c := range open {
		c.mu.Lock()
		c.tally.advance(now)
		if row := c.tally.row(seconds); row.Weight > 0 {
			row.Name, row.Client, row.Agent = remote, c.client, c.agent
			connections = append(connections, row)
		}
		c.mu.Unlock()
	}
	return Report{Seconds: seconds, Total: total.rates(seconds), Clients: heaviest(clients),
		Connections: heaviest(connections), Prefixes: m.prefixRows(now, seconds)}
}

// prefixRows returns a row for each of the busiest two-segment prefixes. For each one-segment root, it adds a row with
// the load that those prefixes do not account for.
func (m *Meter) prefixRows(now time.Duration, seconds float64) []Row {
	roots, _ := m.roots.rows(now, seconds)
	prefixes, _ := m.prefixes.rows(now, seconds)
	prefixes = heaviest(prefixes)
	rows := slices.Clone(prefixes)
	for _, root := range roots {
		whole := root.Weight
		for _, p := range prefixes {
			if root.Name != "/" && strings.HasPrefix(p.Name, root.Name) {
				root.Rates = root.Without(p.Rates)
			}
		}
		if root.Weight < 0.9*whole {
			root.Mostly = "" // the root's main client may be using only the listed prefixes
		}
		if root.Weight > 0.01*whole { // a smaller rest may come from rounding, or from concurrent calls of Record
			rows = append(rows, root)
		}
	}
	return heaviest(rows)
}

func heaviest(rows []Row) []Row {
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(b.Weight, a.Weight), cmp.Compare(a.Name, b.Name))
	})
	return append([]Row{}, rows[:min(len(rows), rowsMax)]...)
}
