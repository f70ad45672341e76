package archive

import (
	"context"
	"math"
	"slices"
	"time"
)

// abandonedAfter is the age from which the parts of a base that was never completed are deleted.
const abandonedAfter = 24 * time.Hour

// Pruning says what to delete of a chain.
type Pruning struct {
	Chain string
	// Bases are the IDs of the complete bases that have expired.
	Bases []string
	// BasesBefore, unless empty, is the time in the ID of the first kept base. Bases that began before it are damaged.
	BasesBefore string
	// Segments are the numbers of the segments that precede all kept bases, in order.
	Segments []uint64
	// AbandonedBefore is the time before which a base must have begun for its parts to count as abandoned.
	AbandonedBefore time.Time
}

// PlanPruning selects what no moment of the chain from cutoff on needs: everything before the last base that is not
// newer. It never selects the newest base or the last segment.
func (c *Chain) PlanPruning(cutoff, now time.Time) Pruning {
	p := Pruning{Chain: c.Name, AbandonedBefore: now.Add(-abandonedAfter)}
	var kept []*Header
	for _, span := range c.Spans {
		kept = append(kept, span.Bases...)
	}
	if len(kept) == 0 || kept[0].Base.At.Time.After(cutoff) {
		return p
	}
	for len(kept) > 1 && !kept[1].Base.At.Time.After(cutoff) {
		p.Bases, kept = append(p.Bases, kept[0].baseID()), kept[1:]
	}
	segment, id := uint64(math.MaxUint64), kept[0].baseID()
	for _, base := range kept {
		segment, id = min(segment, base.Base.Segment), min(id, base.baseID())
	}
	n, _ := slices.BinarySearch(c.segments, segment)
	p.BasesBefore, p.Segments = id[:len(baseTimeLayout)], c.segments[:n]
	return p
}

// Prune carries out a plan. Bases go before the segments that they need, so an interruption leaves the kept moments
// restorable.
func (a Archive) Prune(ctx context.Context, p Pruning) error {
	for _, id := range p.Bases {
		if err := a.DeleteBase(ctx, p.Chain, id); err != nil {
			return err
		}
	}
	if p.BasesBefore != "" {
		if err := a.deleteBasesBefore(ctx, p.Chain, p.BasesBefore); err != nil {
			return err
		}
	}
	if err := a.deleteSegments(ctx, p.Chain, p.Segments); err != nil {
		return err
	}
	return a.deleteAbandoned(ctx, p.Chain, p.AbandonedBefore)
}

func (a Archive) deleteBasesBefore(ctx context.Context, chain, before string) error {
	ids, err := a.names(ctx, chain+"/bases", basePattern, false)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if id[:len(baseTimeLayout)] < before {
			if err := a.DeleteBase(ctx, chain, id); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a Archive) deleteSegments(ctx context.Context, chain string, numbers []uint64) error {
	for _, n := range numbers {
		if err := a.Store.Delete(ctx, SegmentName(chain, n)); err != nil {
			return err
		}
	}
	return nil
}

func (a Archive) deleteAbandoned(ctx context.Context, chain string, before time.Time) error {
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
		if err == nil && began.Before(before) && !slices.Contains(complete, id) {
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
	return a.deleteSegments(ctx, c.Name, c.segments)
}
