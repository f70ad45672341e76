package continuous

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// FaultsShownMax bounds the objects that one error names.
const FaultsShownMax = 5

// OriginKind says what data the cluster had when a series began.
type OriginKind string

// The kinds. A reader takes any other for Running.
const (
	// Empty is a cluster that was bootstrapped without data.
	Empty OriginKind = "empty"
	// Restored is a cluster that was restored from a backup.
	Restored OriginKind = "restored"
	// Diverged is a cluster that lacks entries of the chain that it was writing, as after its disks were reverted.
	Diverged OriginKind = "diverged"
	// Running is a cluster whose start the writer has not seen.
	Running OriginKind = "running"
)

// Known reports whether the kind tells how a series began.
func (k OriginKind) Known() bool { return k == Empty || k == Restored || k == Diverged }

// Origin says where a series came from. Every segment repeats it, so that it outlasts pruning.
type Origin struct {
	Kind OriginKind `json:"kind"`
	// At is the first moment of the series.
	At RestorePoint `json:"at"`
	// SameTimeline are other series in which the writer has found its own entries.
	SameTimeline []string `json:"twins,omitempty"`
}

// Timeline is the chains that hold the past of one cluster: the series that Origin.SameTimeline links, and those that
// continue them.
type Timeline []*Chain

// Timelines groups chains, the history with the newest end first. It joins proven histories that continue each other.
func Timelines(chains []*Chain) []Timeline {
	all := ProvenTimelines(chains)
	slices.SortStableFunc(all, func(a, b Timeline) int { return a.Origin().At.Time.Compare(b.Origin().At.Time) })
	for i := 1; i < len(all); i++ {
		if all[i].continues(all[i-1]) {
			all[i-1] = slices.Concat(all[i-1], all[i])
			all, i = slices.Delete(all, i, i+1), i-1
		}
	}
	slices.SortStableFunc(all, func(a, b Timeline) int { return b.endTime().Compare(a.endTime()) })
	return all
}

// ProvenTimelines groups the chains of the series that Origin.SameTimeline links. A chain whose series cannot be read
// is a history of its own.
func ProvenTimelines(chains []*Chain) []Timeline {
	var all []Timeline
	for _, c := range chains {
		joined := Timeline{c}
		all = slices.DeleteFunc(all, func(h Timeline) bool {
			same := slices.ContainsFunc(h, func(other *Chain) bool { return c.sameAs(other) || other.sameAs(c) })
			if same {
				joined = slices.Concat(h, joined)
			}
			return same
		})
		all = append(all, joined)
	}
	return all
}

func (c *Chain) sameAs(other *Chain) bool {
	return c.Series != "" && (c.Series == other.Series || slices.Contains(c.origin().SameTimeline, other.Series))
}

// origin takes the oldest known moment where the headers name no origin.
func (c *Chain) origin() (o Origin) {
	switch {
	case c.Head != nil && c.Head.Segment.Origin != nil:
		o = *c.Head.Segment.Origin
	case len(c.Spans) > 0:
		o.At = c.Begins
	case c.Head != nil:
		o.At = c.Head.Segment.End
	}
	if !o.Kind.Known() {
		o.Kind = Running
	}
	return o
}

// Cluster returns the ID of the cluster that wrote the chain.
func (c *Chain) Cluster() string { return ClusterOf(c.Name) }

// continues reports whether h is the same cluster as an earlier history, although no writer has proven that.
//
// A learner that replaces the only archiving member has no WAL from before it joined, so it must begin a new series. If
// that counted as another cluster, a restore of the latest moment would be refused as ambiguous.
//
// So h continues the earlier history if both have one cluster ID, h began in a running cluster, and index, revision and
// time fit: for example, the earlier history ends with entry 500 at 10:00, and h begins with 520 at 10:05. Chains that
// begin after the end of h are left out of that comparison, because the replaced member may have returned.
func (h Timeline) continues(earlier Timeline) bool {
	o, end := h.first().origin(), h.End()
	before := slices.DeleteFunc(slices.Clone(earlier), func(c *Chain) bool {
		return len(c.Spans) > 0 && leadsTo(end, c.Begins)
	})
	return o.Kind == Running && h[0].Cluster() == earlier[0].Cluster() && leadsTo(before.End(), o.At)
}

// leadsTo reports whether one cluster can have had a known moment a, and then b.
func leadsTo(a, b RestorePoint) bool {
	return a.Index > 0 && b.Index > a.Index && b.Revision >= a.Revision && b.Time.After(a.Time.Add(-ClockTolerance))
}

func (h Timeline) first() *Chain {
	return slices.MinFunc(h, func(a, b *Chain) int {
		return cmp.Compare(a.origin().At.Index-1, b.origin().At.Index-1) // the unknown index 0 last
	})
}

// Origin returns that of the oldest series. An entry raises the revision by at most one, so a revision above the index
// shows a restore that the writer has not seen.
func (h Timeline) Origin() Origin {
	o := h.first().origin()
	for _, c := range h {
		if o.Kind == Running {
			o.Kind = c.origin().Kind
		}
	}
	if o.Kind == Running && int64(o.At.Revision) > int64(o.At.Index) {
		o.Kind = Restored
	}
	return o
}

// End returns the last moment that the history's headers name, restorable or not.
func (h Timeline) End() (end RestorePoint) {
	consider := func(m RestorePoint) {
		if later(m, end) {
			end = m
		}
	}
	for _, c := range h {
		if c.Head != nil {
			consider(c.Head.Segment.End)
		}
		if c.partless != nil {
			consider(c.partless.Base.At)
		}
		for _, s := range c.Spans {
			consider(s.To)
		}
	}
	return end
}

// endTime is not before the history's beginning, even if the last writer's clock was.
func (h Timeline) endTime() time.Time {
	return slices.MaxFunc([]time.Time{h.Origin().At.Time, h.End().Time}, time.Time.Compare)
}

func later(a, b RestorePoint) bool {
	return cmp.Or(cmp.Compare(a.Index, b.Index), a.Time.Compare(b.Time)) > 0
}

// Supersedes reports whether h is a restore that began after another history had ended, or whether that is only the
// unreadable remains of a chain that precedes one of h. It orders the histories that the Owner does not: those with one
// cluster ID, and those of version 0.4.
func (h Timeline) Supersedes(other Timeline) bool {
	if c := other[0]; c.Series == "" && !c.mixed {
		owner, number := ParseChainName(c.Name)
		return slices.ContainsFunc(h, func(next *Chain) bool {
			nextOwner, nextNumber := ParseChainName(next.Name)
			return next.Series != "" && nextOwner == owner && nextNumber > number
		})
	}
	o := h.Origin()
	return o.Kind == Restored && other.End().Index > 0 && o.At.Time.After(other.endTime())
}

// ErrNoBase says that nothing of a history can be restored.
var ErrNoBase = errors.New("there is no usable base, so nothing can be restored")

// Latest is the one rule for whether a backup is good: it returns the span that ends last, and an error unless the
// history ends there too. The span is nil only with ErrNoBase.
func (h Timeline) Latest() (chain *Chain, last *Span, err error) {
	for _, c := range h {
		for i := range c.Spans {
			if s := &c.Spans[i]; last == nil || !later(last.To, s.To) && (s.Fault == nil || later(s.To, last.To)) {
				chain, last = c, s
			}
		}
	}
	if last == nil {
		return nil, nil, ErrNoBase
	}
	if last.Fault != nil {
		return chain, last, last.Fault
	}
	for _, c := range h {
		if c.mayOutlast(chain) {
			return chain, last, errors.Join(append(c.ShownFaults(), fmt.Errorf("chain %s has no usable base", c.Name))...)
		}
	}
	return chain, last, nil
}

// mayOutlast reports whether c may have had entries after the head of another chain. A base without any segment is what
// remains of an upload during which the store was exchanged, so it counts only for its own moment.
func (c *Chain) mayOutlast(other *Chain) bool {
	switch last := other.Head.Segment.Last; {
	case c.Head != nil:
		return c.Head.Segment.Last > last
	case len(c.segments) == 0:
		return Timeline{c}.End().Index > last
	}
	return c.Name > other.Name
}

// ShownFaults returns as many of the faults as one error should name.
func (c *Chain) ShownFaults() []error {
	return slices.Clone(c.Faults[:min(len(c.Faults), FaultsShownMax)])
}
