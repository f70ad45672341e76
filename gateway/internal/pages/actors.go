package pages

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"text/tabwriter"

	"troupe/actors"
)

const (
	// A sample holds up to actorsPerKindMax actors of each kind. By default, a view of all kinds shows up to
	// actorsPerKindDefault actors of each kind.
	actorsPerKindMax     = 64
	actorsPerKindDefault = 8
	// actorsShownMax is the default limit on the total number of actors in a view.
	actorsShownMax = 1024
)

func (p *Pages) serveActors(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if query.Get("only") == "history" {
		writeJSON(w, p.actors.get(p.sampleActors).Timeline)
		return
	}
	count := func(name string, otherwise int) int {
		if n, err := strconv.Atoi(query.Get(name)); err == nil && n >= 0 {
			return n
		}
		return otherwise
	}
	kind := query.Get("kind")
	p.render(w, r, "Actors", p.selectActors(kind, count("top", defaultTop(kind)), count("limit", actorsShownMax)))
}

func defaultTop(kind string) int {
	if kind != "" {
		return actorsPerKindMax
	}
	return actorsPerKindDefault
}

// selectActors returns a filtered copy of a recent sample. The copy has at most top actors of each kind, and at most
// limit actors in total. If kind is not empty, the copy has only that kind.
func (p *Pages) selectActors(kind string, top, limit int) *actorsView {
	all := p.actors.get(p.sampleActors)
	v := *all
	v.Kinds, v.Actors = []kindView{}, []actorView{}
	for _, k := range all.Kinds {
		if kind == "" || kind == k.Kind {
			v.Kinds = append(v.Kinds, k)
		}
	}
	shown := map[string]int{}
	for _, a := range all.Actors {
		if (kind == "" || kind == a.Kind) && shown[a.Kind] < top && len(v.Actors) < limit {
			shown[a.Kind]++
			v.Actors = append(v.Actors, a)
		}
	}
	return &v
}

// writeText writes the plain-text form of /debug/actors. It has the health summary, the cluster's problems, a table
// with a line for each lane (priority class) of each mailbox, the recent stalls, the running background jobs, totals
// for the kinds whose actors are not all shown, and the gateway's load.
func (v *actorsView) writeText(w io.Writer) {
	_, _ = fmt.Fprintln(w, v.Health.Summary)
	if len(v.ClusterProblems) > 0 {
		_, _ = fmt.Fprintf(w, "cluster: %s (see /debug/cluster)\n", strings.Join(v.ClusterProblems, " | "))
	}
	width := len("actor")
	for i := range v.Actors {
		width = max(width, len(v.Actors[i].label()))
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	_, _ = fmt.Fprintf(table, "%-*s\tlane\tpolicy\tbusy\tdepth\tbound\thigh\tbytes\tbound\trejected\tdropped\tcoalesced\t"+
		"resynced\tno-wakeup\thandled\t/s\twait p50\tp99\twork p50\tp99\trestarts\tbusy with\t\n", width, "actor")
	shown := map[string]int{}
	for _, a := range v.Actors {
		shown[a.Kind]++
		for _, l := range a.Lanes {
			_, _ = fmt.Fprintf(table,
				"%-*s\t%s\t%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%d\t%s\t%s\t%s\t%s\t%s\t%d\t%s\t\n",
				width, a.label(), l.Lane, l.Policy, formatSeconds(a.BusySeconds), l.Depth, l.Bound, l.HighWater, l.Bytes,
				l.BytesBound, l.Rejected, l.Dropped, l.Coalesced, l.Resynced, l.Whispered, a.Handled, formatRate(a.Rate),
				formatSeconds(l.Wait.P50), formatSeconds(l.Wait.P99), formatSeconds(a.Work.P50), formatSeconds(a.Work.P99),
				a.Restarts, a.BusyWith)
		}
	}
	_ = table.Flush()
	v.Timeline.writeText(w)
	v.writeJobs(w)
	for _, k := range v.Kinds {
		if k.Actors <= shown[k.Kind] {
			continue
		}
		depth, deepest := 0, 0
		for j := range k.Lanes {
			depth, deepest = depth+k.Lanes[j].Depth, max(deepest, k.Lanes[j].DepthMax)
		}
		_, _ = fmt.Fprintf(w, "%s: %d actors, %d shown; total depth %d, greatest %d, %d full, %d busy, handled %d\n",
			k.Kind, k.Actors, shown[k.Kind], depth, deepest, k.Full, k.Busy, k.Handled)
	}
	_, _ = fmt.Fprintf(w, "%s\n%s\n", v.Requests, v.Gateway.Budget)
	for _, queue := range v.Gateway.Limits {
		if queue.Open > 0 && queue.Awaited() != "" {
			_, _ = fmt.Fprintf(w, "%s: %d calls\n", queue.Name, queue.Open)
		}
	}
}

// label returns the actor's name, followed by its condition unless the actor is calm.
func (a *actorView) label() string {
	if a.rank == actors.Calm {
		return a.Name
	}
	return a.Name + " (" + a.Condition + ")"
}
