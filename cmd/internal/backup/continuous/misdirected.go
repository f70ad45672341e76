package continuous

import (
	"context"
	"slices"
)

// A misdirected segment was on its way to one store when another was mounted at the same URL. That store may be a copy
// of the first, with a chain of the same name and series, so no choice of names can keep the segment out of it.
//
// For example, m1 uploads segment 21 just as a copy that ends with segment 12 is mounted. The copy's chain now seems to
// end with 21. If a member added 22 there, it would report a fresh backup, although no restore gets past 12.
//
// So a member adds to a chain only if the last segment is known to belong there. That keeps a misdirected segment at
// the end of its chain, which is where readers check the link.

// CheckJoinable returns an ObjectError unless a chain's last segment is known to belong to this store: it is the first,
// or it continues the one before it, or a base names it.
func (a Backup) CheckJoinable(ctx context.Context, head *Header) error {
	if head.Segment.Number == 1 {
		return nil
	}
	before, fault := a.SegmentHeader(ctx, head.Chain(), head.Segment.Number-1)
	if fault == nil {
		fault = head.Follows(before)
	}
	if !Unusable(fault) {
		return fault
	}
	c := &Chain{Name: head.Chain()}
	if _, err := a.bases(ctx, c); err != nil || c.baseNames(head) {
		return err
	}
	return fault
}

// checkMisdirected returns an ObjectError if the chain has a valid segment before h that h does not continue.
func (a Backup) checkMisdirected(ctx context.Context, c *Chain, h *Header) error {
	if _, listed := slices.BinarySearch(c.segments, h.Segment.Number-1); !listed || c.baseNames(h) {
		return nil
	}
	before, err := a.SegmentHeader(ctx, c.Name, h.Segment.Number-1)
	switch {
	case Unusable(err) || err == nil && c.Series != "" && before.Series != c.Series:
		return nil // that one is at fault, which a replay reports if it needs it
	case err != nil:
		return err
	}
	return h.Follows(before)
}

// baseNames reports whether the replay from a complete base begins with a segment, or right after it.
func (c *Chain) baseNames(h *Header) bool {
	return slices.Contains(c.baseLinks, h.Checksum) || slices.Contains(c.baseLinks, h.Previous)
}
