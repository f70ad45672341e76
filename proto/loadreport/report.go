// Package loadreport defines the report of a member's load by client, connection and key prefix, and merges the reports
// of several members.
package loadreport

import (
	"cmp"
	"net"
	"slices"
)

// Report is the recent load of a member. Each list has only the rows with the highest Weight, in descending order.
type Report struct {
	// Seconds is the period that the rates cover.
	Seconds     float64 `json:"seconds"`
	Total       Rates   `json:"total"`
	Clients     []Row   `json:"clients"`
	Connections []Row   `json:"connections"`
	Prefixes    []Row   `json:"prefixes"`
}

// Rates are the costs of calls per second. Weight combines calls, scanned keys and bytes into a single figure.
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
	// Name is the client's name, the key prefix, or the connection's remote address. Client is set only for a connection,
	// and names its client.
	Name   string `json:"name"`
	Client string `json:"client,omitempty"`
	// Agent is the user agent of a connection, and Member is the member that has accepted the connection. Only Merge sets
	// Member.
	Agent  string `json:"user_agent,omitempty"`
	Member string `json:"member,omitempty"`
	// For a client or a connection, Mostly is the key prefix that accounts for over half of the row's load, as measured by
	// Rates.Weight. For a prefix, it is the client that does. It may be empty.
	Mostly string `json:"mostly,omitempty"`
	Rates
}

// Without returns r minus part, with no rate below 0. part can be slightly larger than r, because the two were not read
// at the same instant.
func (r Rates) Without(part Rates) Rates {
	return Rates{max(r.Weight-part.Weight, 0), max(r.Calls-part.Calls, 0), max(r.ReceivedBytes-part.ReceivedBytes, 0),
		max(r.SentBytes-part.SentBytes, 0), max(r.ScannedKeys-part.ScannedKeys, 0),
		max(r.WaitedSeconds-part.WaitedSeconds, 0)}
}

// Add adds the rates of another member.
func (r *Rates) Add(more Rates) {
	r.Weight += more.Weight
	r.Calls += more.Calls
	r.ReceivedBytes += more.ReceivedBytes
	r.SentBytes += more.SentBytes
	r.ScannedKeys += more.ScannedKeys
	r.WaitedSeconds += more.WaitedSeconds
}

// WaitPerCall returns the mean time in seconds for which a call has waited behind other calls.
func (r Rates) WaitPerCall() float64 {
	if r.Calls <= 0 {
		return 0
	}
	return r.WaitedSeconds / r.Calls
}

// Percent returns a part's share of the total weight.
func (r *Report) Percent(part Rates) float64 { return min(100*part.Weight/max(r.Total.Weight, 1), 100) }

// Merge adds a member's clients and prefixes to those of the same names, and lists its connections.
func (r *Report) Merge(member string, more *Report) {
	r.Seconds = max(r.Seconds, more.Seconds)
	r.Total.Add(more.Total)
	r.Clients, r.Prefixes = sumByName(r.Clients, more.Clients), sumByName(r.Prefixes, more.Prefixes)
	r.Connections = append([]Row{}, r.Connections...)
	for _, c := range more.Connections {
		c.Member = member
		r.Connections = append(r.Connections, c)
	}
	r.SortBy(func(r Rates) float64 { return r.Weight })
}

// SortBy sorts each list of the report by the result of figure, in descending order.
func (r *Report) SortBy(figure func(Rates) float64) {
	for _, rows := range [][]Row{r.Clients, r.Connections, r.Prefixes} {
		slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Compare(figure(b.Rates), figure(a.Rates)) })
	}
}

// sumByName merges two lists, and adds up the rows that have the same name. A merged row takes its Mostly from the row
// with the highest weight.
func sumByName(some, more []Row) []Row {
	rows := slices.Concat(some, more)
	slices.SortFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(b.Weight, a.Weight))
	})
	sums := []Row{}
	for _, r := range rows {
		if last := len(sums) - 1; last >= 0 && sums[last].Name == r.Name {
			sums[last].Add(r.Rates)
		} else {
			sums = append(sums, r)
		}
	}
	return sums
}

// Label returns the row's name for display. For a connection it adds the member, if set, and the client's name, unless
// that name is just the connection's host.
func (r Row) Label() string {
	label := r.Name
	if r.Member != "" {
		label += " at " + r.Member
	}
	host, _, _ := net.SplitHostPort(r.Name)
	if r.Client != "" && r.Client != host {
		label += " (" + r.Client + ")"
	}
	return label
}
