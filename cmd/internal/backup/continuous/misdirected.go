package continuous

import (
	"context"
	"slices"
)

// A segment is misdirected if it lands in the wrong object store, because another store was mounted at the same URL
// during the upload. The second store may be a copy of the first, with a chain of the same name and series. So no
// naming scheme can keep the segment out.
//
// For example, m1 uploads segment 21 just as a copy that ends with segment 12 is mounted. The copy's chain now seems to
// end with 21. If a member added 22 there, it would report a fresh backup, although no restore gets past 12.
//
// So a member appends to a chain only if the last segment is known to belong there. A misdirected segment therefore
// stays the last of its chain, and readers check that the last segment continues the one before it.

// CheckJoinable returns an ObjectError unless head, the last segment of a chain, is known to belong in this object
// store. That is known in three cases:
//
//   - head is the chain's first segment.
//   - head continues the segment before it.
//   - The replay from a complete base backup begins with head, or right after it.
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

// checkMisdirected returns an ObjectError if the segment before h is valid, but h does not continue it. It accepts h
// without that test if the replay from a base backup begins with h or right after it.
func (a Backup) checkMisdirected(ctx context.Context, c *Chain, h *Header) error {
	if _, listed := slices.BinarySearch(c.segments, h.Segment.Number-1); !listed || c.baseNames(h) {
		return nil
	}
	before, err := a.SegmentHeader(ctx, c.Name, h.Segment.Number-1)
	switch {
	case Unusable(err) || err == nil && c.Series != "" && before.Series != c.Series:
		return nil // the earlier segment is the faulty one; a replay that needs it reports that
	case err != nil:
		return err
	}
	return h.Follows(before)
}

// baseNames reports whether the replay from some complete base backup begins with the segment h, or right after h.
func (c *Chain) baseNames(h *Header) bool {
	return slices.Contains(c.baseLinks, h.Checksum) || slices.Contains(c.baseLinks, h.Previous)
}
