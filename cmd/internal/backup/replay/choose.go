package replay

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/archive"
	"troupe/proto"
)

// faultsShownMax bounds the objects that one error names.
const faultsShownMax = 5

// span is a span with its chain.
type span struct {
	*archive.Span
	chain *archive.Chain
}

func (s span) covers(t Target) bool {
	to := s.To
	if s.Fault == nil {
		to.Index = max(to.Index, s.chain.Head.Segment.Last)
	}
	return t.compare(s.From) >= 0 && t.compare(to) <= 0
}

// spansOf returns the spans of one series, sorted by their ends.
func spansOf(series []*archive.Chain) (spans []span) {
	for _, c := range series {
		for i := range c.Spans {
			spans = append(spans, span{&c.Spans[i], c})
		}
	}
	slices.SortStableFunc(spans, func(a, b span) int {
		return cmp.Or(cmp.Compare(a.To.Index, b.To.Index), a.To.Time.Compare(b.To.Time))
	})
	return spans
}

// byStart sorts spans by their starts, which is another order if chains overlap.
func byStart(spans []span) []span {
	return slices.SortedStableFunc(slices.Values(spans), func(a, b span) int {
		return cmp.Compare(a.From.Index, b.From.Index)
	})
}

// surrounds reports whether a series has moments on both sides of a target, which may be in one of its gaps.
func surrounds(series []*archive.Chain, t Target) bool {
	began, continued := false, false
	for _, c := range series {
		continued = continued || c.Head != nil && t.compare(c.Head.Segment.End) <= 0
	}
	for _, s := range spansOf(series) {
		began, continued = began || t.compare(s.From) >= 0, continued || s.covers(t) || t.compare(s.To) <= 0
	}
	return began && continued
}

// bySeries groups chains. One whose series cannot be read is a group of its own.
func bySeries(chains []*archive.Chain) (all [][]*archive.Chain) {
	for _, c := range chains {
		i := slices.IndexFunc(all, func(s []*archive.Chain) bool { return c.Series != "" && s[0].Series == c.Series })
		if i < 0 {
			i, all = len(all), append(all, nil)
		}
		all[i] = append(all[i], c)
	}
	return all
}

// start is a base from which a replay can begin.
type start struct {
	span
	base *archive.Header
}

// Plan says how a target is reached.
type Plan struct {
	target Target
	// starts are tried in order, until a base is sound.
	starts []start
	// earlier ends before the starts. It is offered if no base is sound.
	earlier *span
	// rivals are the chains of other series that did not end before the chosen one began. The user may have meant them.
	rivals []string
}

// End returns the chain that holds the target, and the last moment of its span.
func (p Plan) End() (chain string, last archive.Moment) {
	return p.starts[0].chain.Name, p.starts[0].To
}

// Choose plans the replay to a target. It refuses to pick one of several series, and to give less than was asked for.
// Its errors name the flags of `troupectl backup` that would work.
func Choose(chains []*archive.Chain, t Target) (Plan, error) {
	series := slices.DeleteFunc(bySeries(chains), func(s []*archive.Chain) bool {
		return !t.Latest() && !surrounds(s, t)
	})
	if len(series) > 1 {
		return Plan{}, ambiguous(t.String(), series)
	}
	if len(series) == 0 || len(spansOf(series[0])) == 0 {
		return Plan{}, uncovered(chains, t)
	}
	spans, p := spansOf(series[0]), Plan{target: t}
	if t.Latest() {
		if err := checkLatest(series[0], spans[len(spans)-1]); err != nil {
			return Plan{}, err
		}
	}
	for i, s := range slices.Backward(spans) {
		if s.covers(t) || t.Latest() && i == len(spans)-1 {
			p.starts = append(p.starts, s.startsBefore(t)...)
		} else if p.earlier == nil && t.compare(s.To) > 0 {
			p.earlier = &s
		}
	}
	if len(p.starts) == 0 {
		return Plan{}, uncovered(chains, t)
	}
	for _, c := range chains {
		if c.Series != series[0][0].Series && (c.Head == nil || !c.Head.Segment.End.Time.Before(p.starts[0].From.Time)) {
			p.rivals = append(p.rivals, c.Name)
		}
	}
	return p, nil
}

// startsBefore returns the bases that are not after the target, newest first.
func (s span) startsBefore(t Target) (starts []start) {
	for _, base := range slices.Backward(s.Bases) {
		if t.compare(base.Base.At) >= 0 {
			starts = append(starts, start{s, base})
		}
	}
	return starts
}

// checkLatest fails if the series shows that it went on after its last span.
func checkLatest(series []*archive.Chain, last span) error {
	fault := last.Fault
	for _, c := range series {
		if fault == nil && c.Head != nil && c.Head.Segment.Last > last.chain.Head.Segment.Last ||
			fault == nil && c.Head == nil && c.Name > last.chain.Name {
			fault = errors.Join(append(shownFaults(c), fmt.Errorf("chain %s has no usable base", c.Name))...)
		}
	}
	if fault == nil {
		return nil
	}
	return withLastMoment(fmt.Errorf("the latest moment cannot be restored: %w", fault), last.chain.Name, last.To)
}

func shownFaults(c *archive.Chain) []error {
	return slices.Clone(c.Faults[:min(len(c.Faults), faultsShownMax)])
}

func withLastMoment(err error, chain string, m archive.Moment) error {
	return fmt.Errorf("%w\n  %s", err, lastMoment(chain, m))
}

func lastMoment(chain string, m archive.Moment) string {
	return fmt.Sprintf("the last moment that can be restored is %v: %s", m, flagsFor(chain, m.Revision))
}

func flagsFor(chain string, revision proto.Revision) string {
	return fmt.Sprintf("--chain %s --to-revision %d", chain, revision)
}

// uncovered names what can be restored on either side of a target, in each series.
func uncovered(chains []*archive.Chain, t Target) error {
	var sides strings.Builder
	for _, series := range bySeries(chains) {
		spans := spansOf(series)
		for _, s := range slices.Backward(spans) {
			if t.compare(s.To) > 0 {
				fmt.Fprintf(&sides, "\n  the last moment before it is %v: %s", s.To, flagsFor(s.chain.Name, s.To.Revision))
				break
			}
		}
		spans = byStart(spans)
		if i := slices.IndexFunc(spans, func(s span) bool { return t.compare(s.From) < 0 }); i >= 0 {
			s := spans[i]
			fmt.Fprintf(&sides, "\n  the first moment after it is %v: %s", s.From, flagsFor(s.chain.Name, s.From.Revision))
		}
	}
	var faults []error
	for _, c := range chains {
		faults = append(faults, shownFaults(c)...)
	}
	if sides.Len() == 0 {
		sides.WriteString(": there is no usable base, so nothing can be restored")
	}
	return errors.Join(append(faults, fmt.Errorf("the backup does not cover %v%s", t, &sides))...)
}

func ambiguous(what string, series [][]*archive.Chain) error {
	var list strings.Builder
	for _, c := range slices.Concat(series...) {
		fmt.Fprintf(&list, "\n  --chain %s  (series %s): ", c.Name, cmp.Or(c.Series, "unknown"))
		if n := len(c.Spans); n > 0 {
			fmt.Fprintf(&list, "%v to %v", c.Spans[0].From, c.Spans[n-1].To)
		} else {
			list.WriteString("no usable base")
		}
		if len(c.Faults) > 0 {
			fmt.Fprintf(&list, "; %v", c.Faults[0])
		}
	}
	return fmt.Errorf("%s could be in %d different histories, and the newest may be that of a cluster that was started "+
		"empty; choose one:%s", what, len(series), &list)
}
