package archive

import (
	"context"
	"math"
	"slices"
	"time"
)

// abandonedAfter is the age from which the parts of a base that was never completed are deleted.
const abandonedAfter = 24 * time.Hour

// Prune deletes what no moment of the chain from cutoff on needs: everything before the last base that is not newer.
// It never deletes the newest base or the last segment, and an interruption leaves the kept moments restorable.
func (a Archive) Prune(ctx context.Context, c *Chain, cutoff, now time.Time) error {
	var bases []*Header
	for _, span := range c.Spans {
		bases = append(bases, span.Bases...)
	}
	if len(bases) == 0 {
		return a.deleteAbandoned(ctx, c.Name, now)
	}
	expired := 0
	for expired+1 < len(bases) && !bases[expired].Base.At.Time.After(cutoff) &&
		!bases[expired+1].Base.At.Time.After(cutoff) {
		expired++
	}
	for _, base := range bases[:expired] {
		if err := a.DeleteBase(ctx, c.Name, base.baseID()); err != nil {
			return err
		}
	}
	if oldest := bases[expired]; !oldest.Base.At.Time.After(cutoff) {
		if err := a.deleteBefore(ctx, c, bases[expired:]); err != nil {
			return err
		}
	}
	return a.deleteAbandoned(ctx, c.Name, now)
}

// deleteBefore deletes the segments and the damaged bases that precede all kept bases.
func (a Archive) deleteBefore(ctx context.Context, c *Chain, kept []*Header) error {
	segment, id := uint64(math.MaxUint64), kept[0].baseID()
	for _, base := range kept {
		segment, id = min(segment, base.Base.Segment), min(id, base.baseID())
	}
	ids, err := a.names(ctx, c.Name+"/bases", basePattern, false)
	if err != nil {
		return err
	}
	for _, old := range ids {
		if old[:len(baseTimeLayout)] < id[:len(baseTimeLayout)] {
			if err := a.DeleteBase(ctx, c.Name, old); err != nil {
				return err
			}
		}
	}
	return a.deleteSegments(ctx, c, segment)
}

func (a Archive) deleteSegments(ctx context.Context, c *Chain, before uint64) error {
	for _, n := range c.segments {
		if n >= before {
			break
		}
		if err := a.Store.Delete(ctx, SegmentName(c.Name, n)); err != nil {
			return err
		}
	}
	return nil
}

func (a Archive) deleteAbandoned(ctx context.Context, chain string, now time.Time) error {
	begun, err := a.names(ctx, chain+"/parts", basePattern, true)
	if err != nil {
		return err
	}
	complete, err := a.names(ctx, chain+"/bases", basePattern, false)
	if err != nil {
		return err
	}
	for _, id := range begun {
		began, err := time.Parse(baseTimeLayout, id[:len(baseTimeLayout)])
		if err == nil && now.Sub(began) > abandonedAfter && !slices.Contains(complete, id) {
			if err := a.DeleteBase(ctx, chain, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// DeleteBase deletes a base, complete or not.
func (a Archive) DeleteBase(ctx context.Context, chain, id string) error {
	if err := a.Store.Delete(ctx, BaseName(chain, id)); err != nil {
		return err
	}
	parts, _, err := a.numbers(ctx, chain+"/parts/"+id)
	for _, n := range parts {
		if err := a.Store.Delete(ctx, PartName(chain, id, n)); err != nil {
			return err
		}
	}
	return err
}

// DeleteChain deletes a whole chain. Its last segment goes last, so that an interrupted deletion can be repeated.
func (a Archive) DeleteChain(ctx context.Context, c *Chain) error {
	complete, err := a.names(ctx, c.Name+"/bases", basePattern, false)
	if err != nil {
		return err
	}
	begun, err := a.names(ctx, c.Name+"/parts", basePattern, true)
	if err != nil {
		return err
	}
	for _, id := range append(complete, begun...) {
		if err := a.DeleteBase(ctx, c.Name, id); err != nil {
			return err
		}
	}
	return a.deleteSegments(ctx, c, math.MaxUint64)
}
