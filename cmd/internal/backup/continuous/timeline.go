package continuous

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// FaultsShownMax is the most faulty objects that one error message lists.
const FaultsShownMax = 5

// OriginKind describes what data the cluster had when a series began.
type OriginKind string

// The values of OriginKind. A reader treats an unknown value as Running.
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

// Known reports whether k records how the series began, which is true of Empty, Restored and Diverged.
func (k OriginKind) Known() bool { return k == Empty || k == Restored || k == Diverged }

// Origin describes how a series began. Every segment repeats it, so that it survives the pruning of old segments.
type Origin struct {
	Kind OriginKind `json:"kind"`
	// At is the first restore point of the series.
	At RestorePoint `json:"at"`
	// SameTimeline lists other series whose last entries the writer has found in its own WAL. That proves that they are
	// backups of the same cluster.
	SameTimeline []string `json:"twins,omitempty"`
}

// Timeline is the set of chains that hold the past of one cluster. Chains that follow each other share an ID, and form
// a series. A timeline consists of the series that a writer has proven to be from the same cluster
// (Origin.SameTimeline), and of later series that continue them.
type Timeline []*Chain

// Timelines groups chains into timelines, each of which holds the past of one cluster, and puts the timeline with the
// newest end first. It starts from ProvenTimelines, and merges each timeline into the previous one if it appears to
// continue it.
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

// ProvenTimelines groups chains that have the same series, or whose series Origin.SameTimeline links. A chain whose
// series cannot be read forms a timeline of its own.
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

// origin returns the Origin that is recorded in the chain's head segment. If none is recorded, the result has the kind
// Running and the chain's oldest known restore point.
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

// continues reports whether h appears to be from the same cluster as an earlier timeline, although no writer has proven
// that.
//
// Suppose m1 is the only member that writes the backup, and the learner m2 replaces it. m2 has no WAL from before it
// joined, so it must begin a new series: chains with a new ID, which nothing links to m1's chains. If that series
// counted as another cluster, a restore of the latest state would be rejected as ambiguous.
//
// So h continues the earlier timeline if all of these hold:
//
//   - Both have the same cluster ID.
//   - h began in a cluster that was already running.
//   - The index, revision and time at the start of h can follow the end of the earlier timeline. For example, the
//     earlier timeline ends with entry 500 at 10:00, and h begins with entry 520 at 10:05.
//
// The last test ignores those chains of the earlier timeline that begin after the end of h, because m1 may have
// returned and written them.
func (h Timeline) continues(earlier Timeline) bool {
	o, end := h.first().origin(), h.End()
	before := slices.DeleteFunc(slices.Clone(earlier), func(c *Chain) bool {
		return len(c.Spans) > 0 && leadsTo(end, c.Begins)
	})
	return o.Kind == Running && h[0].Cluster() == earlier[0].Cluster() && leadsTo(before.End(), o.At)
}

// leadsTo reports whether one cluster can have passed first through the restore point a, and then through b. It returns
// false if a is unknown (index 0).
func leadsTo(a, b RestorePoint) bool {
	return a.Index > 0 && b.Index > a.Index && b.Revision >= a.Revision && b.Time.After(a.Time.Add(-ClockTolerance))
}

func (h Timeline) first() *Chain {
	return slices.MinFunc(h, func(a, b *Chain) int {
		return cmp.Compare(a.origin().At.Index-1, b.origin().At.Index-1) // an unknown index, 0, wraps and sorts last
	})
}

// Origin returns how the timeline's cluster began, as recorded in its oldest chain. If the kind is Running, which means
// that the writer did not see the start, the kind comes from another chain of the timeline that records one.
//
// An entry raises the revision by at most one. So if the first revision is above the first index, the cluster was
// restored, even though no writer saw the restore. Origin then reports Restored in place of Running.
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

// End returns the last restore point that any header of the timeline mentions, even if it cannot be restored.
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

// endTime returns the time of the timeline's end. If the last writer's clock puts the end before the timeline's
// beginning, endTime returns the time of the beginning.
func (h Timeline) endTime() time.Time {
	return slices.MaxFunc([]time.Time{h.Origin().At.Time, h.End().Time}, time.Time.Compare)
}

func later(a, b RestorePoint) bool {
	return cmp.Or(cmp.Compare(a.Index, b.Index), a.Time.Compare(b.Time)) > 0
}

// Supersedes reports whether the timeline h has taken the place of the timeline other. That is so in two cases:
//
//   - h is a restored cluster that began after other had ended.
//   - other is only the unreadable remains of a chain, and h has a readable chain with the same name prefix and a
//     higher number.
//
// Supersedes orders the timelines that the Owner record cannot order: those with the same cluster ID, and those that
// version 0.4 wrote.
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

// ErrNoBase means that a timeline has no usable base backup, so nothing of it can be restored.
var ErrNoBase = errors.New("there is no usable base, so nothing can be restored")

// Latest returns the timeline's span (restorable range of a chain) that ends last, and the chain of that span. It also
// returns an error if the timeline may continue beyond that span, so that its latest state cannot be restored. The span
// is nil only if the error is ErrNoBase. Every check of whether a backup is healthy uses this rule.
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

// mayOutlast reports whether c may have held entries beyond the last segment of the chain other. If c has segments but
// no readable last one, the chain whose name sorts later counts as the later one.
//
// A chain that has a base backup but no segment is left over from an upload during which the object store was replaced.
// Such a chain counts only up to the restore point of its base backup.
func (c *Chain) mayOutlast(other *Chain) bool {
	switch last := other.Head.Segment.Last; {
	case c.Head != nil:
		return c.Head.Segment.Last > last
	case len(c.segments) == 0:
		return Timeline{c}.End().Index > last
	}
	return c.Name > other.Name
}

// ShownFaults returns the chain's first FaultsShownMax faults, for use in an error message.
func (c *Chain) ShownFaults() []error {
	return slices.Clone(c.Faults[:min(len(c.Faults), FaultsShownMax)])
}
