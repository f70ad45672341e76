package pages

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"troupe/actors"
	"troupe/gateway/internal/admission"
)

const (
	// The size of a chart in SVG units. Each period of the timeline is one unit wide. The vertical axis is logarithmic,
	// and covers chartDecades powers of ten.
	chartWidth, chartHeight, chartDecades = 120, 20, 4
	// delayFloor is the delay at the bottom of a chart, and slowDelay is the delay from which a bar is coloured as slow.
	// Both are in seconds.
	delayFloor, slowDelay = 0.001, 0.25
)

// componentOrder lists the components in the order in which a write passes through a member. The page shows all other
// components after these, as one group.
var componentOrder = []string{"gateway", "raft", "store", "watch"}

// boardGroup has the rows of one component on the HTML page.
type boardGroup struct {
	Name string
	Rows []boardRow
}

// boardRow is one kind of actor with its charts.
type boardRow struct {
	kindView
	Shown           []actorView
	Queued, Deepest int
	Longest         float64
	// Bars has the SVG paths of the charts, by the CSS class that colours them. Level is the CSS class for Longest.
	Bars  map[string][]byte
	Level string
}

// Board groups the kinds of actor by component, for the HTML page.
func (v *actorsView) Board() []boardGroup {
	groups := make([]boardGroup, len(componentOrder)+1)
	for _, k := range v.Kinds {
		name, i := k.Component, slices.Index(componentOrder, k.Component)
		if i < 0 {
			name, i = "others", len(componentOrder)
		}
		groups[i] = boardGroup{name, append(groups[i].Rows, v.boardRow(k))}
	}
	return groups
}

func (v *actorsView) boardRow(k kindView) boardRow {
	row := boardRow{kindView: k, Bars: map[string][]byte{},
		Shown: slices.DeleteFunc(slices.Clone(v.Actors), func(a actorView) bool { return a.Kind != k.Kind })}
	for _, l := range k.Lanes {
		row.Queued += l.Depth
	}
	periods := v.Timeline.Kinds[k.Kind]
	for i, p := range periods {
		end := chartWidth - len(periods) + i + 1
		// A delay is recorded in the period in which it ends, so its bar extends left to where the delay began.
		row.addBar(delayLevel(p.delay()), end, math.Ceil(p.delay()/v.Timeline.PeriodSeconds), p.delay()/delayFloor)
		row.addBar("depth", end, 1, float64(p.Depth))
		row.Longest, row.Deepest = max(row.Longest, p.delay()), max(row.Deepest, p.Depth)
	}
	row.Level = delayLevel(row.Longest)
	return row
}

func (r *boardRow) addBar(class string, end int, width, value float64) {
	if value > 0 {
		height := min(max(chartHeight*math.Log10(value)/chartDecades, 1), chartHeight)
		r.Bars[class] = fmt.Appendf(r.Bars[class], "M%d %dv-%.0fh-%.1fV%[2]dz", end, chartHeight, height, width-0.2)
	}
}

func delayLevel(seconds float64) string {
	switch {
	case seconds >= stallMin.Seconds():
		return "stalled"
	case seconds >= slowDelay:
		return "slow"
	}
	return "quick"
}

// Urgent returns the first few actors that are full or stuck, or have a stuck job.
func (v *actorsView) Urgent() []actorView {
	const most = 4
	return slices.DeleteFunc(slices.Clone(v.Actors[:min(len(v.Actors), most)]),
		func(a actorView) bool { return a.rank < actors.Stuck })
}

// alert returns the worst current problem, for the title of the browser's tab, or "" if there is none.
func (v *actorsView) alert() string {
	urgent := v.Urgent()
	switch {
	case !v.Health.Healthy:
		return "unhealthy"
	case len(v.ClusterProblems) > 0:
		return "cluster problem"
	case len(urgent) > 0:
		return urgent[0].label()
	}
	return ""
}

// Awaited returns what the calls in this queue wait for, or "" if the limit is not a queue.
func (l Limit) Awaited() string {
	_, what, _ := strings.Cut(l.Name, "awaiting_")
	return strings.ReplaceAll(what, "_", " ")
}

// Reached reports whether this limit is causing calls to be rejected. client_bytes, the limit on the memory of all
// requests and responses, counts as reached at 77 %. That is where the connection that holds the most memory begins to
// have its calls rejected.
func (l Limit) Reached() bool {
	if l.Name == "client_bytes" {
		return float64(l.Open) >= 0.77*float64(l.Bound)
	}
	return l.Open >= cmp.Or(l.Bound, math.MaxInt64)
}

// Total adds up the bytes in use and the waiting responses.
func (b Budget) Total() (total admission.Share) {
	for _, s := range b {
		total.Bytes, total.Waiting = total.Bytes+s.Bytes, total.Waiting+s.Waiting
	}
	return total
}
