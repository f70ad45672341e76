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
	// clientsShownMax bounds the connections and the watch streams listed, clientWatchesShownMax the watches of each.
	clientsShownMax       = 200
	clientWatchesShownMax = 10
	// inspectTimeout bounds the wait for the watch streams. After it, the page shows the rest.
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
	*loadView

	leads bool
}

// Leads reports whether the member was the leader, which alone knows of overdue leases.
func (v *clientsView) Leads() bool { return v.leads }

type connectionsShown struct {
	Open     int      `json:"open"`
	HalfOpen int      `json:"half_open"`
	Shown    []Client `json:"shown"`
}

// Client is one connection. Leases are some of those that the client has renewed on it.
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
}

// clientWatchView is one watch. Reading says that it reads history, and Behind how many revisions of it are left; any
// other watch is current, and an old Next only means that its range is quiet.
type clientWatchView struct {
	ID       int64  `json:"id"`
	Range    string `json:"range"`
	Next     int64  `json:"next_revision"`
	Behind   int64  `json:"behind_revisions"`
	Reading  bool   `json:"reading_history"`
	KeyBytes int    `json:"key_bytes"`
}

// leasesShown has only the count on a member that does not lead.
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
	if r.URL.Query().Get("only") == "load" { // for those who poll: it does not wait for the watch streams
		writeJSON(w, load)
		return
	}
	v := *p.clients.get(p.sampleClients)
	v.loadView, v.Cluster = load, p.clusterLoad.get(p.sampleClusterLoad)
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

// sampleStreams lists the streams that read history first, and then those with the most queued bytes.
func (p *Pages) sampleStreams(revision int64) streamsShown {
	ctx, cancel := context.WithTimeout(p.lifetime, inspectTimeout)
	defer cancel()
	infos, err := p.cfg.Member.WatchStreams(ctx, clientsShownMax, clientWatchesShownMax)
	connections := p.cfg.Member.WatchConnections()
	out := streamsShown{Open: len(connections), Shown: []clientStreamView{}}
	if err != nil {
		out.Error = err.Error()
	}
	reading := map[uint64]int{}
	for _, info := range infos {
		v := clientStreamView{Stream: info.Stream, Watches: info.Watches, QueuedBytes: info.QueuedBytes,
			Resyncs: info.Resyncs, Shown: []clientWatchView{}}
		if c := connections[info.Stream]; c != nil {
			v.Connection, v.Remote = c.ID, c.RemoteAddr().String()
		}
		for _, w := range info.Shown {
			watch := clientWatchView{ID: w.ID, Range: formatRange(w.Key, w.End), Next: int64(w.Next), Reading: w.Behind,
				KeyBytes: len(w.Key) + len(w.End)}
			if w.Behind {
				watch.Behind = max(revision-int64(w.Next)+1, 0)
				reading[v.Stream] = 1
			}
			v.Shown = append(v.Shown, watch)
		}
		out.Shown = append(out.Shown, v)
	}
	slices.SortStableFunc(out.Shown, func(a, b clientStreamView) int {
		return cmp.Or(reading[b.Stream]-reading[a.Stream], cmp.Compare(b.QueuedBytes, a.QueuedBytes))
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
			if o.Reading {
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
