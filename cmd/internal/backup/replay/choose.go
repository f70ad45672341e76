package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"troupe/cmd/internal/backup/continuous"
)

// span is a continuous.Span together with its chain.
type span struct {
	*continuous.Span
	chain *continuous.Chain
}

func (s span) covers(t Target) bool {
	to := s.To
	if s.Fault == nil {
		to.Index = max(to.Index, s.chain.Head.Segment.Last)
	}
	return t.compare(s.From) >= 0 && t.compare(to) <= 0
}

// spansOf returns the spans of the given chains, sorted by their ends.
func spansOf(series []*continuous.Chain) (spans []span) {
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

// byStart returns the spans sorted by their starts. If chains overlap, this order can differ from the order of their
// ends.
func byStart(spans []span) []span {
	return slices.SortedStableFunc(slices.Values(spans), func(a, b span) int {
		return cmp.Compare(a.From.Index, b.From.Index)
	})
}

// surrounds reports whether the chains have restore points on both sides of a target. The target itself may lie in a
// gap between them.
func surrounds(series []*continuous.Chain, t Target) bool {
	began, continued := false, false
	for _, c := range series {
		continued = continued || c.Head != nil && t.compare(c.Head.Segment.End) <= 0
	}
	for _, s := range spansOf(series) {
		began, continued = began || t.compare(s.From) >= 0, continued || s.covers(t) || t.compare(s.To) <= 0
	}
	return began && continued
}

// start is a base backup from which a replay can begin, together with its span.
type start struct {
	span
	base *continuous.Header
}

// Plan describes how a replay reaches a target.
type Plan struct {
	target Target
	// starts are tried in order, until one of the base backups can be opened.
	starts []start
	// earlier is the last span that ends before the target, or nil. If no base backup in starts can be opened, the error
	// suggests this span's end.
	earlier *span
	// others is a warning that lists other timelines that the user may have meant, or nil.
	others error
	// partial is the target's timeline if only the ends of its chains were read, and otherwise nil. Reading the whole
	// chains may then find more starts.
	partial continuous.Timeline
}

// End returns the name of the chain that holds the target, and the last restore point of the target's span.
func (p Plan) End() (chain string, last continuous.RestorePoint) {
	return p.starts[0].chain.Name, p.starts[0].To
}

// Choose plans the replay to a target. It returns an error rather than guess which timeline (which cluster's backup) is
// meant, guess which state a time means, or restore less than was requested. Where possible, its errors suggest flags
// of `troupectl backup` that would work.
func (r Replayer) Choose(ctx context.Context, chains []*continuous.Chain, t Target) (Plan, error) {
	if t.Latest() {
		return chooseLatest(chains)
	}
	all := continuous.Timelines(chains)
	var found []continuous.Timeline
	var at location
	for _, h := range all {
		l, err := r.locate(ctx, h, t)
		if err != nil {
			return Plan{}, err
		}
		if l.doubt != nil || surrounds(h, l.target) {
			found, at = append(found, h), l
		}
	}
	switch {
	case len(found) > 1:
		return Plan{}, ambiguous(t.String(), found)
	case len(found) == 0 || at.inGap:
		return Plan{}, uncovered(chains, t)
	case at.doubt != nil:
		return Plan{}, at.doubt
	}
	p := plan(spansOf(found[0]), at.target)
	if len(p.starts) == 0 {
		return Plan{}, uncovered(chains, at.target)
	}
	p.starts = slices.DeleteFunc(p.starts, at.untimedIn)
	if len(p.starts) == 0 {
		return Plan{}, &UnsureError{Time: t.Time, Low: at.target.low, High: at.target.high,
			Why: "the chain that has timed these entries has no base before them"}
	}
	// Warn of the other timelines. Leave out any that ended before the chosen span began, because the user cannot have
	// meant those.
	rivals := slices.DeleteFunc(all, func(h continuous.Timeline) bool {
		return h[0] == found[0][0] || h.End().Index > 0 && h.End().Time.Before(p.starts[0].From.Time)
	})
	if len(rivals) > 0 {
		p.others = fmt.Errorf("the backup has another history that does not cover it:%s", Describe(rivals))
	}
	p.others = errors.Join(p.others, unproven(found[0]))
	return p, nil
}

// unproven returns a warning if no writer has proven that all series (successions of backup chains) in h are from one
// cluster. They were then grouped only because their cluster IDs, indexes and times fit together.
func unproven(h continuous.Timeline) error {
	parts := continuous.ProvenTimelines(h)
	if len(parts) == 1 {
		return nil
	}
	return fmt.Errorf("these series fit together, as after an archiving member was replaced, but nothing proves that "+
		"one cluster wrote them:%s", Describe(parts))
}

// Newest returns the timeline, which is the backup of one cluster, that a restore of "latest" uses. all must be sorted
// newest first. It ignores timelines whose cluster is recorded as replaced, unless that is true of all. If several
// timelines remain, the first must have taken the place of all the others (see continuous.Timeline.Supersedes), or
// Newest returns an error.
func Newest(all []continuous.Timeline) (continuous.Timeline, error) {
	if len(all) == 0 {
		return nil, continuous.ErrNoBase
	}
	current := slices.DeleteFunc(slices.Clone(all), func(h continuous.Timeline) bool { return h[0].Replaced })
	if len(current) > 0 {
		all = current
	}
	if slices.ContainsFunc(all[1:], func(h continuous.Timeline) bool { return !all[0].Supersedes(h) }) {
		return nil, ambiguous("the latest moment", all)
	}
	return all[0], nil
}

// CheckLatest returns an error unless the end of a timeline can be restored. The error names the last restore point
// that can be restored, if there is one.
func CheckLatest(h continuous.Timeline) error {
	chain, last, err := h.Latest()
	switch {
	case last == nil:
		return uncovered(h, Target{})
	case err != nil:
		return withLastRestorePoint(fmt.Errorf("the latest moment cannot be restored: %w", err), chain.Name, last.To)
	}
	return nil
}

// Latest returns an error unless the latest state of the backup can be restored. Restores, `backup verify` and the
// members' metrics all use this one check. Latest also returns the timeline that "latest" means, or nil if there is no
// such timeline or it is ambiguous.
func Latest(chains []*continuous.Chain) (continuous.Timeline, error) {
	h, err := Newest(continuous.Timelines(chains))
	if err != nil {
		return nil, err
	}
	return h, CheckLatest(h)
}

// ChainsFor describes the backup's chains in enough detail to restore a target. For the latest state, it reads only
// their ends.
func ChainsFor(ctx context.Context, a continuous.Backup, t Target) ([]*continuous.Chain, error) {
	if t.Latest() {
		return a.ChainEnds(ctx)
	}
	return a.Chains(ctx)
}

func chooseLatest(chains []*continuous.Chain) (Plan, error) {
	h, err := Latest(chains)
	if h == nil {
		return Plan{}, err
	}
	var others error
	rest := slices.DeleteFunc(continuous.Timelines(chains),
		func(other continuous.Timeline) bool { return other[0] == h[0] })
	if len(rest) > 0 {
		what := "the remains of an earlier chain"
		if h.Origin().Kind == continuous.Restored {
			what = "what came before that cluster was restored"
		} else if rest[0][0].Replaced {
			what = "the history of a former owner"
		}
		others = fmt.Errorf("the backup also has %s:%s", what, Describe(rest))
	}
	if err != nil {
		return Plan{}, errors.Join(err, others)
	}
	_, last, _ := h.Latest()
	spans := spansOf(h)
	p := plan(spans[:slices.IndexFunc(spans, func(s span) bool { return s.Span == last })+1], Target{})
	p.others = errors.Join(others, unproven(h))
	if slices.ContainsFunc(h, func(c *continuous.Chain) bool { return c.Partial }) {
		p.partial = h
	}
	return p, nil
}

// plan finds the base backups from which a target can be reached. spans must be sorted by their ends.
func plan(spans []span, t Target) Plan {
	p := Plan{target: t}
	for i, s := range slices.Backward(spans) {
		if s.covers(t) || t.Latest() && i == len(spans)-1 {
			p.starts = append(p.starts, s.startsBefore(t)...)
		} else if p.earlier == nil && t.compare(s.To) > 0 {
			p.earlier = &s
		}
	}
	return p
}

// startsBefore returns the span's base backups that are not after the target, newest first.
func (s span) startsBefore(t Target) (starts []start) {
	for _, base := range slices.Backward(s.Bases) {
		if t.compare(base.Base.At) >= 0 {
			starts = append(starts, start{s, base})
		}
	}
	return starts
}
