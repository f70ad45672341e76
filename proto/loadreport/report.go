// Package loadreport says who loads a member, and adds up the reports of several members.
package loadreport

import (
	"cmp"
	"net"
	"slices"
)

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
	// Agent is the user agent of a connection, and Member where it ends. Only Merge sets Member.
	Agent  string `json:"user_agent,omitempty"`
	Member string `json:"member,omitempty"`
	// Mostly is the prefix that has over half of the weight or, in the row of a prefix, the client.
	Mostly string `json:"mostly,omitempty"`
	Rates
}

// Without subtracts a part. The tables are read one after another, so the part can be slightly larger than the whole.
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

// WaitPerCall returns the mean seconds that a call waited for others.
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

// SortBy puts the rows with the greatest figure first.
func (r *Report) SortBy(figure func(Rates) float64) {
	for _, rows := range [][]Row{r.Clients, r.Connections, r.Prefixes} {
		slices.SortStableFunc(rows, func(a, b Row) int { return cmp.Compare(figure(b.Rates), figure(a.Rates)) })
	}
}

// sumByName merges the rows of one name. The heaviest of them says whom or what the name is mostly used with.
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

// Label is the name with, for a connection, its member and its client, unless that is only its host.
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
