package pages

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

const (
	// clientsShownMax limits the connections and the watch streams that are listed. clientWatchesShownMax limits the
	// watches that are listed for each stream.
	clientsShownMax       = 200
	clientWatchesShownMax = 10
	// inspectTimeout limits the wait for the watch streams to describe themselves. After a timeout, the page still shows
	// its other sections.
	inspectTimeout = 5 * time.Second
)

// clientsView is one immutable sample of /debug/clients. Each list is bounded and comes with its total.
type clientsView struct {
	Time        time.Time        `json:"time"`
	Revision    int64            `json:"revision"`
	Connections connectionsShown `json:"connections"`
	Streams     streamsShown     `json:"watch_streams"`
	Leases      leasesShown      `json:"leases"`
	Budget      Budget           `json:"budget"`
	Cluster     *clusterLoadView `json:"cluster"`
	Denials     denialsShown     `json:"denials"`
	*loadView

	leads, authEnabled bool
}

// AuthEnabled reports whether authentication is enabled, and so whether the page has a section on denials.
func (v *clientsView) AuthEnabled() bool { return v.authEnabled }

// Leads reports whether the member was the leader when the sample was taken. Only the leader tracks overdue leases.
func (v *clientsView) Leads() bool { return v.leads }

type connectionsShown struct {
	Open     int      `json:"open"`
	HalfOpen int      `json:"half_open"`
	Shown    []Client `json:"shown"`
}

// Client describes one client connection. Leases lists some of the leases that were renewed over the connection.
type Client struct {
	ID          uint64   `json:"id"`
	Remote      string   `json:"remote"`
	AgeSeconds  float64  `json:"age_seconds"`
	Protocol    string   `json:"protocol"`
	Calls       int      `json:"calls"`
	Streams     int      `json:"streams"`
	AnswerBytes int64    `json:"answer_bytes"`
	Leases      []string `json:"leases"`
}

type streamsShown struct {
	Open  int                `json:"open"`
	Error string             `json:"error,omitempty"`
	Shown []clientStreamView `json:"shown"`
}

// clientStreamView is one watch stream. Connection is 0 when it is not known.
type clientStreamView struct {
	Stream      uint64            `json:"stream"`
	Connection  uint64            `json:"connection"`
	Remote      string            `json:"remote"`
	Watches     int               `json:"watches"`
	QueuedBytes int64             `json:"queued_bytes"`
	Resyncs     uint64            `json:"resyncs"`
	Shown       []clientWatchView `json:"shown"`
	// StalledSeconds is how long the client has not read any response, or 0 if the client is reading.
	StalledSeconds float64 `json:"stalled_seconds"`
}

// Behind returns the revisions by which the stream's slowest watch lags.
func (v clientStreamView) Behind() (most int64) {
	for _, w := range v.Shown {
		most = max(most, w.Behind)
	}
	return most
}

// Stalled returns the first few streams whose clients have stopped reading.
func (s streamsShown) Stalled() []clientStreamView {
	stalled := slices.DeleteFunc(slices.Clone(s.Shown), func(v clientStreamView) bool { return v.StalledSeconds == 0 })
	return stalled[:min(len(stalled), stallsShownMax)]
}

// Stall describes a stream whose client has stopped reading.
func (v clientStreamView) Stall() string {
	return fmt.Sprintf("%s has not read watch/stream/%d for %s; revisions behind: %d",
		cmp.Or(v.Remote, "a client"), v.Stream, formatSeconds(v.StalledSeconds), v.Behind())
}

// clientWatchView describes one watch. Behind is the number of revisions from the first unsent revision up to the
// current one. Reading is set if the watch is catching up from the store's history. If Behind is 0, a low Next only
// means that no key in the watched range has changed since.
type clientWatchView struct {
	ID       int64  `json:"id"`
	Range    string `json:"range"`
	Next     int64  `json:"next_revision"`
	Behind   int64  `json:"behind_revisions"`
	Reading  bool   `json:"reading_history"`
	KeyBytes int    `json:"key_bytes"`
}

// leasesShown summarizes the leases. On a member that is not the leader, only Leases is set.
type leasesShown struct {
	Leases               int     `json:"leases"`
	Overdue              int     `json:"overdue"`
	Queued               int     `json:"queued"`
	RevokesInFlight      int     `json:"revokes_in_flight"`
	OldestOverdueSeconds float64 `json:"oldest_overdue_seconds"`
	Waiting              int     `json:"renewals_waiting"`
}

func (p *Pages) serveClients(w http.ResponseWriter, r *http.Request) {
	load := p.load.get(p.sampleLoad)
	if r.URL.Query().Get("only") == "load" { // for pollers, which should not wait for the watch streams
		writeJSON(w, load)
		return
	}
	v := *p.clients.get(p.sampleClients)
	v.loadView, v.Cluster = load, p.clusterLoad.get(p.sampleClusterLoad)
	v.Denials, v.authEnabled = p.viewDenials()
	p.render(w, r, "Clients", &v)
}

func (p *Pages) sampleClients() (*clientsView, time.Duration) {
	m := p.cfg.Member
	state := m.State()
	v := &clientsView{Time: time.Now(), Revision: int64(state.Revision), leads: state.Raft.Leader == p.cfg.ID}
	load, l := m.Load(), m.Leases()
	v.Connections = connectionsShown{load.Connections, load.HalfOpen, m.Clients(clientsShownMax)}
	v.Leases = leasesShown{l.Leases, l.Overdue, l.Queued, l.RevokesInFlight, l.OldestOverdue.Seconds(), l.Waiting}
	v.Streams, v.Budget = p.sampleStreams(v.Revision), load.Budget
	return v, time.Since(v.Time)
}

// sampleStreams lists the stalled streams first, and then those that are furthest behind.
func (p *Pages) sampleStreams(revision int64) streamsShown {
	ctx, cancel := context.WithTimeout(p.lifetime, inspectTimeout)
	defer cancel()
	infos, err := p.cfg.Member.WatchStreams(ctx, clientsShownMax, clientWatchesShownMax)
	connections := p.cfg.Member.WatchConnections()
	out := streamsShown{Open: len(connections), Shown: []clientStreamView{}}
	if err != nil {
		out.Error = err.Error()
	}
	for _, info := range infos {
		v := clientStreamView{Stream: info.Stream, Watches: info.Watches, QueuedBytes: info.QueuedBytes,
			Resyncs: info.Resyncs, Shown: []clientWatchView{}, StalledSeconds: info.Stalled.Round(time.Second).Seconds()}
		if c := connections[info.Stream]; c != nil {
			v.Connection, v.Remote = c.ID, c.RemoteAddr().String()
		}
		for _, w := range info.Shown {
			watch := clientWatchView{ID: w.ID, Range: formatRange(w.Key, w.End), Next: int64(w.Next), Reading: w.Behind,
				KeyBytes: len(w.Key) + len(w.End)}
			if w.Unsent != 0 {
				watch.Behind = max(revision-int64(w.Unsent)+1, 0)
			}
			v.Shown = append(v.Shown, watch)
		}
		out.Shown = append(out.Shown, v)
	}
	slices.SortStableFunc(out.Shown, func(a, b clientStreamView) int {
		return cmp.Or(cmp.Compare(b.StalledSeconds, a.StalledSeconds), cmp.Compare(b.Behind(), a.Behind()),
			cmp.Compare(b.QueuedBytes, a.QueuedBytes))
	})
	return out
}

func (v *clientsView) writeText(w io.Writer) {
	overdue := ""
	if v.leads {
		overdue = fmt.Sprint(", overdue ", v.Leases.Overdue)
	}
	_, _ = fmt.Fprintf(w, "connections: %d open, %d half open; watch streams: %d; leases: %d%s\n\n",
		v.Connections.Open, v.Connections.HalfOpen, v.Streams.Open, v.Leases.Leases, overdue)
	for _, s := range v.Streams.Stalled() {
		_, _ = fmt.Fprintln(w, s.Stall())
	}
	if v.authEnabled {
		v.Denials.writeText(w)
	}
	_, _ = fmt.Fprintln(w, "the load on", strings.Join(v.Cluster.Members, ", "))
	for _, reason := range v.Cluster.Missing {
		_, _ = fmt.Fprintln(w, reason)
	}
	v.Cluster.writeText(w)
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "connection\tclient\tage\tprotocol\tcalls\tstreams\tunsent bytes\tleases renewed")
	for _, c := range v.Connections.Shown {
		_, _ = fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%d\t%d\t%d\t%d\n", c.ID, c.Remote, formatSeconds(c.AgeSeconds),
			c.Protocol, c.Calls, c.Streams, c.AnswerBytes, len(c.Leases))
	}
	_, _ = fmt.Fprintln(table, "\nstream\tclient\twatches\tqueued bytes\tresyncs\twatch\trange\tnext\tbehind\t")
	for _, s := range v.Streams.Shown {
		_, _ = fmt.Fprintf(table, "%d\t%s\t%d\t%d\t%d\t\t\t\t\n", s.Stream, s.Remote, s.Watches, s.QueuedBytes, s.Resyncs)
		for _, o := range s.Shown {
			reading := ""
			if s.StalledSeconds > 0 {
				reading = "client does not read"
			} else if o.Reading {
				reading = "reads history"
			}
			_, _ = fmt.Fprintf(table, "\t\t\t\t\t%d\t%s\t%d\t%d\t%s\n", o.ID, o.Range, o.Next, o.Behind, reading)
		}
	}
	_ = table.Flush()
	if v.Streams.Error != "" {
		_, _ = fmt.Fprintf(w, "\nwatch streams: %s\n", v.Streams.Error)
	}
	_, _ = fmt.Fprintf(w, "\n%s\n", v.Budget)
}
