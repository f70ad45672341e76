package usage

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"
)

// rowsMax bounds each list of a Report.
const rowsMax = 50

// Report is the recent load of a member. Each list has the heaviest rows, heaviest first.
type Report struct {
	// Seconds is the period that the rates cover.
	Seconds     float64 `json:"seconds"`
	Total       Rates   `json:"total"`
	Clients     []Row   `json:"clients"`
	Connections []Row   `json:"connections"`
	Prefixes    []Row   `json:"prefixes"`
}

// Rates are Counts per second.
type Rates struct {
	Weight        float64 `json:"weight_per_second"`
	Calls         float64 `json:"calls_per_second"`
	ReceivedBytes float64 `json:"received_bytes_per_second"`
	SentBytes     float64 `json:"sent_bytes_per_second"`
	ScannedKeys   float64 `json:"scanned_keys_per_second"`
	WaitedSeconds float64 `json:"waited_seconds_per_second"`
}

// Row is the load of a client, a connection or a prefix. Its names may hold any bytes.
type Row struct {
	// Name is the remote address if the row is a connection, and Client then says whose it is.
	Name   string `json:"name"`
	Client string `json:"client,omitempty"`
	// Mostly is the prefix that has over half of the weight or, in the row of a prefix, the client.
	Mostly string `json:"mostly,omitempty"`
	Rates
}

func (c *Counts) rates(seconds float64) Rates {
	per := func(n int64) float64 { return float64(n) / seconds }
	return Rates{per(c.weight()), per(c.Calls), per(c.ReceivedBytes), per(c.SentBytes), per(c.ScannedKeys),
		c.Waited.Seconds() / seconds}
}

// Without subtracts a part. The tables are read one after another, so the part can be slightly larger than the whole.
func (r Rates) Without(part Rates) Rates {
	return Rates{max(r.Weight-part.Weight, 0), max(r.Calls-part.Calls, 0), max(r.ReceivedBytes-part.ReceivedBytes, 0),
		max(r.SentBytes-part.SentBytes, 0), max(r.ScannedKeys-part.ScannedKeys, 0),
		max(r.WaitedSeconds-part.WaitedSeconds, 0)}
}

func (t *tally) row(seconds float64) Row {
	return Row{Mostly: t.mostly(), Rates: new(t.counts()).rates(seconds)}
}

// Report returns the load of the last 5 to 10 seconds. open has the open connections with their remote addresses.
func (m *Meter) Report(now time.Duration, open iter.Seq2[string, *Connection]) Report {
	// In a member's first second, a single call must not look like a flood.
	seconds := max(min(window+now%window, now-m.began), time.Second).Seconds()
	clients, total := m.clients.rows(now, seconds)
	var connections []Row
	for remote, c := range open {
		c.mu.Lock()
		c.tally.advance(now)
		if row := c.tally.row(seconds); row.Weight > 0 {
			row.Name, row.Client = remote, c.client
			connections = append(connections, row)
		}
		c.mu.Unlock()
	}
	return Report{seconds, total.rates(seconds), heaviest(clients), heaviest(connections), m.prefixRows(now, seconds)}
}

// prefixRows lists the prefixes, and for each root what the listed prefixes leave of it.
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
			root.Mostly = "" // it may be the client of a listed prefix
		}
		if root.Weight > 0.01*whole { // less may be rounding, or calls that were being recorded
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
