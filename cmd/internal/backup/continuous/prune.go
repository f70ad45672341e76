package continuous

import (
	"context"
	"slices"
)

// Pruning says what to delete of a chain.
type Pruning struct {
	Chain string
	// Proof, unless nil, is an object without which nothing is deleted: the store is then not the one of the plan.
	Proof *Header
	// Bases are IDs, and SegmentsBefore is the number of the first segment that is kept.
	Bases          []string
	SegmentsBefore uint64
	// All deletes the whole chain, whose Tail.Last is Proof. If End is set, the chain must still end there.
	All bool
	End End
	// Successor, unless nil, is a second proof: the base that makes the deleted ones dispensable. With All it is in
	// another chain.
	Successor *Header
}

// PlanPruning selects what precedes the last of the first old bases. It never selects the newest base or the last
// segment.
func (t *Tail) PlanPruning(old int) Pruning {
	p := Pruning{Chain: t.Name}
	if old == 0 {
		return p
	}
	kept := t.Bases[old-1:]
	for _, base := range t.Bases[:old-1] {
		p.Bases, p.Successor = append(p.Bases, base.baseID()), kept[0]
	}
	p.Proof, p.SegmentsBefore = kept[0], kept[0].Base.Segment
	for _, base := range kept {
		p.SegmentsBefore = min(p.SegmentsBefore, base.Base.Segment)
	}
	for _, id := range t.Damaged {
		if !slices.ContainsFunc(kept, func(base *Header) bool { return !BaseBegan(base.baseID()).After(BaseBegan(id)) }) {
			p.Bases = append(p.Bases, id)
		}
	}
	return p
}

// Prune carries out a plan. Bases go before the segments that they need, and the last segment goes last, so an
// interruption leaves the kept moments restorable and can be made up for.
func (a Backup) Prune(ctx context.Context, p Pruning) error {
	for _, proof := range slices.Compact([]*Header{p.Proof, p.Successor}) {
		if proof == nil {
			continue
		}
		if err := a.Holds(ctx, proof); Unusable(err) {
			return nil // or another member has pruned further
		} else if err != nil {
			return err
		}
	}
	if p.End != (End{}) { // a member may have taken the chain up again while the successor was read
		if t, err := a.Tail(ctx, p.Chain); err != nil || t.Last() == nil || t.End() != p.End {
			return err
		}
	}
	if p.All {
		return a.deleteChain(ctx, p.Proof)
	}
	for _, id := range p.Bases {
		if err := a.DeleteBase(ctx, p.Chain, id); err != nil {
			return err
		}
	}
	if p.SegmentsBefore <= 1 {
		return nil
	}
	return a.deleteNumbered(ctx, p.Chain+"/log", p.SegmentsBefore, "")
}

// deleteChain deletes every base and segment of a chain, damaged or not. The object that names the series goes last, so
// that a member still knows the chain for its own after an interruption.
func (a Backup) deleteChain(ctx context.Context, last *Header) error {
	chain := last.Chain()
	complete, err := a.names(ctx, chain+"/bases", basePattern, false)
	if err != nil {
		return err
	}
	begun, err := a.names(ctx, chain+"/parts", basePattern, true)
	if err != nil {
		return err
	}
	for _, id := range append(complete, begun...) {
		if BaseName(chain, id) == last.Name {
			continue
		}
		if err := a.DeleteBase(ctx, chain, id); err != nil {
			return err
		}
	}
	if err := a.deleteNumbered(ctx, chain+"/log", 0, last.Name); err != nil {
		return err
	}
	if last.Segment == nil {
		if err := a.deleteNumbered(ctx, chain+"/parts/"+last.baseID(), 0, ""); err != nil {
			return err
		}
	}
	return a.Store.Delete(ctx, last.Name)
}

// DeleteBase deletes a base, complete or not.
func (a Backup) DeleteBase(ctx context.Context, chain, id string) error {
	if err := a.Store.Delete(ctx, BaseName(chain, id)); err != nil {
		return err
	}
	return a.deleteNumbered(ctx, chain+"/parts/"+id, 0, "")
}

// deleteNumbered deletes the segments or parts in dir, oldest first, except one name. before is as in numbersIn.
func (a Backup) deleteNumbered(ctx context.Context, dir string, before uint64, except string) error {
	numbers, _, err := a.numbersIn(ctx, dir, 0, before)
	for _, n := range numbers {
		if name := numbered(dir, n); name != except {
			if err := a.Store.Delete(ctx, name); err != nil {
				return err
			}
		}
	}
	return err
}
