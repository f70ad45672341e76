package top

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/proto/bytesize"
)

const (
	barWidth = 5
	// On a screen narrower than wideColumns, names are shortened further and the FILL column has no bar, so that the
	// tables fit into 80 columns.
	wideColumns                = 110
	nameWidth, narrowNameWidth = 24, 10
	// unlimited is the width of output that is not a terminal.
	unlimited = math.MaxInt
)

// memberLines returns a heading and one line for each member.
func (f *frame) memberLines(width int) []string {
	rows := [][]string{{"MEMBER", "ROLE", "REQ/S", "P50", "P99", "DATABASE", "HEALTH"}}
	for _, m := range f.Members {
		if m.State != stateUp {
			rows = append(rows, []string{shorten(m.Name, width), string(m.State), "-", "-", "-", "-", "-"})
			continue
		}
		role, size, result := "follower", bytesize.Format(m.health.DBSize), "ok"
		if m.Leader {
			role = "leader"
		} else if m.entry.Learner {
			role = "learner"
		}
		if m.health.Quota > 0 {
			size += fmt.Sprintf(" (%d%%)", 100*m.health.DBSize/m.health.Quota)
		}
		if !m.health.Healthy {
			result = "unhealthy"
		}
		rows = append(rows, []string{shorten(m.Name, width), role, formatRate(m.Requests.Rate),
			formatLatency(m.Requests.P50), formatLatency(m.Requests.P99), size, result})
	}
	return table(rows)
}

// problemLines returns the full text of all problems of the members and the cluster, wrapped at width.
func (f *frame) problemLines(width int) []string {
	var notes, cluster []string
	for _, m := range f.Members {
		if m.failing() || m.State == stateHidden {
			notes = append(notes, m.Name+": "+m.Detail)
		}
		if m.loadError != "" {
			notes = append(notes, m.Name+": its load is left out: "+m.loadError)
		}
		notes = append(notes, m.stuckJobNotes()...)
		cluster = append(cluster, m.clusterProblems...)
	}
	slices.Sort(cluster)
	if len(cluster) > 0 {
		notes = append(notes, "cluster: "+strings.Join(slices.Compact(cluster), "; "))
	}
	var lines []string
	for _, note := range append(notes, f.Warning) {
		lines = append(lines, wrap(cli.Text(note), width)...)
	}
	return lines
}

// actorLines returns a heading and one line for each actor.
func (f *frame) actorLines(width int) []string {
	rows := [][]string{{"MEMBER", "STATE   ", "FILL", "QUEUED   ", "MSG/S", "OVER", "BUSY", "ACTOR"}}
	for _, a := range f.Actors {
		var fullest lane
		var overflowed uint64
		for _, l := range a.Lanes {
			overflowed += l.Rejected + l.Dropped + l.Resynced
			if l.Fill >= fullest.Fill {
				fullest = l
			}
		}
		busy, name, fill := "-", f.actorName(a, width), fmt.Sprintf("%3.0f%%", 100*a.Fill)
		if a.BusySeconds >= 0.1 {
			busy, name = fmt.Sprintf("%.1fs", a.BusySeconds), name+" ("+a.BusyWith+")"
		}
		if width >= wideColumns {
			n := int(math.Round(barWidth * min(max(a.Fill, 0), 1)))
			fill = strings.Repeat("#", n) + strings.Repeat(".", barWidth-n) + " " + fill
		}
		rows = append(rows, []string{shorten(a.Member, width), a.Condition, fill,
			fmt.Sprintf("%d/%d", fullest.Depth, fullest.Bound), formatRate(a.Rate), fmt.Sprint(overflowed), busy,
			name + a.jobsSuffix()})
	}
	return table(rows)
}

// actorName returns the actor's name for display. In the name of a raft peer's actor, it replaces the member ID with
// the member's name.
func (f *frame) actorName(a actor, width int) string {
	for _, m := range f.Members {
		if rest, ok := strings.CutPrefix(a.Name, "raft/peer/"+m.ID); ok && (rest == "" || rest[0] == '/') {
			return "raft/peer/" + shorten(cmp.Or(m.Name, m.ID), width) + rest
		}
	}
	return a.Name
}

func formatRate(rate *float64) string {
	if rate == nil {
		return "-"
	}
	return fmt.Sprintf("%.0f", *rate)
}

func formatLatency(seconds float64) string {
	switch {
	case seconds <= 0:
		return "-"
	case seconds < 1:
		return fmt.Sprintf("%.0fms", 1000*seconds)
	}
	return fmt.Sprintf("%.0fs", seconds)
}

// shorten cuts the middle of a long name, because the members' names usually differ at one end.
func shorten(name string, width int) string {
	r, most := []rune(cli.Text(name)), nameWidth
	if width < wideColumns {
		most = narrowNameWidth
	}
	if len(r) <= most {
		return string(r)
	}
	return string(r[:most/2]) + "~" + string(r[len(r)-most/2+1:])
}

// wrap breaks text between words, and indents all lines but the first.
func wrap(text string, width int) (lines []string) {
	for word := range strings.FieldsSeq(text) {
		switch last := len(lines) - 1; {
		case last < 0:
			lines = append(lines, word)
		case len(lines[last])+1+len(word) <= width:
			lines[last] += " " + word
		default:
			lines = append(lines, "  "+word)
		}
	}
	return lines
}

// table escapes and aligns the cells.
func table(rows [][]string) []string {
	var text strings.Builder
	cli.Table(&text, rows)
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}
