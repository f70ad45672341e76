package parity

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"troupe/integration/internal/exception"
)

// Row is something that a run measures. Less is better.
type Row string

// The rows.
const (
	Violations    Row = "broken guarantees"
	FailedWrites  Row = "failed writes"
	FailedReads   Row = "failed reads"
	FailedLocks   Row = "failed locks"
	FailedClients Row = "clients that failed to start"
	FailedCrowd   Row = "failed calls of the crowd"
	FailedEvents  Row = "failed operator calls"
	LostLeases    Row = "lost leases"
	EndedWatches  Row = "ended watches"
	SilentWatches Row = "watches that fell silent"
	PlainCalls    Row = "plain client: failed calls"
	PlainRenewals Row = "plain client: ended keepalive"
	PlainLeases   Row = "plain client: lost lease"
	PlainWatches  Row = "plain client: lost watch"
	Elections     Row = "elections"
	Alarms        Row = "alarms"
	Exits         Row = "members that exited"
	WriteLatency  Row = "median write, ms"
	ReadLatency   Row = "median read, ms"
	CrowdLatency  Row = "median call of the crowd, ms"
	UntilReady    Row = "until ready, ms"
	Recovery      Row = "recovery, ms"
	PeerBytes     Row = "between members, KiB"
	PeakDisk      Row = "peak disk use, MiB"
)

// margin is the noise between two runs of one server: troupe is worse above factor times etcd's value, plus slack.
type margin struct {
	row           Row
	factor, slack float64
}

var margins = []margin{
	{Violations, 0, 0},
	// Calls begin ten times a second, and an election's length varies by a second.
	{FailedWrites, 1.1, 3}, {FailedReads, 1.1, 3}, {FailedLocks, 1.1, 1},
	{FailedClients, 1.1, 0}, {FailedCrowd, 1.1, 0}, {FailedEvents, 1, 0},
	{LostLeases, 1.1, 0}, {EndedWatches, 1.1, 0}, {SilentWatches, 1.1, 0},
	{PlainCalls, 1.1, 3}, {PlainRenewals, 1, 0}, {PlainLeases, 1, 0}, {PlainWatches, 1, 0},
	{Elections, 1.1, 0}, {Alarms, 1, 0}, {Exits, 1, 0},
	{WriteLatency, 1.25, 50}, {ReadLatency, 1.25, 50}, {CrowdLatency, 1.25, 50},
	{UntilReady, 1.25, 1500}, {Recovery, 1.25, 1500},
	{PeerBytes, 1.25, 512}, {PeakDisk, 1.1, 8},
}

// Result is what one server did in one run.
type Result struct {
	// Values lacks the rows that were not measured, such as the latency of calls that all failed.
	Values map[Row]float64
	// Reasons counts the errors behind each row.
	Reasons map[Row]map[string]int
	// Starved says that the machine was too busy to keep time, which can hide a difference as well as cause one.
	Starved bool
	// Unfinished says that the crowd ran out of time, and so may not have reached its size.
	Unfinished bool
}

// Pair is one scenario on both servers, at the same time.
type Pair struct {
	Troupe, Etcd Result
	// Listed is what troupe may spend in addition, on a difference that docs/compatibility.md lists.
	Listed map[Row]float64
}

// Listed returns Pair.Listed for faults that last so long. Each member confirms its quorum four times in an election
// timeout, which takes a message to each member and one back.
func (s *Scenario) Listed(faults time.Duration) map[Row]float64 {
	const messageKiB = 0.16 // with its TCP and TLS headers, and its acknowledgement
	rounds := float64(s.Members) * 4 * float64(faults) / float64(s.ElectionTimeout())
	return map[Row]float64{PeerBytes: rounds * 2 * float64(s.Members) * messageKiB}
}

// Worse returns the rows in which troupe did worse.
func (p Pair) Worse() []Row { return p.worse(new(exception.Tally)) }

func (p Pair) worse(exceptionsUsed *exception.Tally) (rows []Row) {
	for _, m := range margins {
		ours := p.Troupe.Values[m.row]
		theirs, measured := p.Etcd.Values[m.row]
		switch bound := m.factor*theirs + m.slack; {
		case !measured || ours <= bound:
		case exceptionsUsed.If(quorumChecks, ours <= bound+p.Listed[m.row]):
		case exceptionsUsed.If(servedMore, p.didMore(m.row)):
		default:
			rows = append(rows, m.row)
		}
	}
	return rows
}

// didMore reports whether a row is a cost of work that troupe did and etcd did not. Replicating takes bytes and space,
// a probe logs in behind the clients that are still served, and the median of the few calls that etcd served says
// nothing about those that it failed.
func (p Pair) didMore(row Row) bool {
	var failures []Row
	switch row {
	case PeerBytes, PeakDisk:
		failures = []Row{FailedWrites, FailedEvents, FailedClients, FailedCrowd, Exits}
	case Recovery:
		failures = []Row{FailedClients, FailedCrowd}
	case CrowdLatency:
		failures = []Row{FailedCrowd}
	case WriteLatency:
		failures = []Row{FailedWrites, FailedCrowd}
	case ReadLatency:
		failures = []Row{FailedReads, FailedCrowd}
	}
	return slices.ContainsFunc(margins, func(m margin) bool {
		return slices.Contains(failures, m.row) && p.Etcd.Values[m.row] > m.factor*p.Troupe.Values[m.row]+m.slack
	})
}

// Repeated returns the rows in which troupe did worse in every pair.
func Repeated(pairs []Pair) []Row {
	rows := pairs[0].Worse()
	for _, p := range pairs[1:] {
		again := p.Worse()
		rows = slices.DeleteFunc(rows, func(r Row) bool { return !slices.Contains(again, r) })
	}
	return rows
}

// Describe returns a line for each row with troupe's and etcd's value in each pair, and troupe's errors in the first
// pair that has any.
func Describe(pairs []Pair, rows []Row) string {
	var b strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&b, "\n  %-30s", row)
		for _, p := range pairs {
			fmt.Fprintf(&b, "  %s / %s", p.Troupe.text(row), p.Etcd.text(row))
		}
		var reasons []string
		first := max(0, slices.IndexFunc(pairs, func(p Pair) bool { return len(p.Troupe.Reasons[row]) > 0 }))
		for reason, count := range pairs[first].Troupe.Reasons[row] {
			reasons = append(reasons, fmt.Sprintf("\n      %d: %s", count, reason))
		}
		slices.Sort(reasons)
		b.WriteString(strings.Join(reasons, ""))
	}
	return b.String()
}

func (r Result) text(row Row) string {
	if value, measured := r.Values[row]; measured {
		return fmt.Sprintf("%.0f", value)
	}
	return "-"
}

// Rows returns all rows.
func Rows() (rows []Row) {
	for _, m := range margins {
		rows = append(rows, m.row)
	}
	return rows
}
