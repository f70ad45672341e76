package continuous

import (
	"context"
	"slices"
)

// Pruning is a plan of what to delete from one chain.
type Pruning struct {
	Chain string
	// Proof, if not nil, is an object that must still exist unchanged. Otherwise nothing is deleted, because the object
	// store may not be the one for which the plan was made.
	Proof *Header
	// Bases are the IDs of the base backups to delete. SegmentsBefore is the number of the first segment to keep.
	Bases          []string
	SegmentsBefore uint64
	// All deletes the whole chain. Proof must then be the chain's Tail.Last. If End is set, the chain is deleted only if
	// it still ends there.
	All bool
	End End
	// Successor, if not nil, is the base backup that makes the deleted ones unnecessary. Like Proof, it must still exist
	// unchanged. If All is set, Successor is in another chain.
	Successor *Header
}

// PlanPruning plans what to delete from the chain. old is the number of base backups at the start of t.Bases that have
// expired. The plan keeps the last of those, and deletes the base backups and segments before it. It never deletes the
// newest base backup or the last segment.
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

// Prune carries out a plan. It deletes base backups before the segments that they need, and a chain's last segment at
// the very end. So after an interruption, the restore points that were to be kept can still be restored, and a later
// call can finish the work.
func (a Backup) Prune(ctx context.Context, p Pruning) error {
	for _, proof := range slices.Compact([]*Header{p.Proof, p.Successor}) {
		if proof == nil {
			continue
		}
		if err := a.Holds(ctx, proof); Unusable(err) {
			return nil // the object store was replaced, or another member has pruned further
		} else if err != nil {
			return err
		}
	}
	if p.End != (End{}) { // a member may have appended to the chain while the successor was being read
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

// deleteChain deletes every base backup and segment of a chain, including corrupt ones. The object last, whose header
// has the series ID by which members identify the chain, is deleted at the very end. After an interruption, a member
// can therefore still recognize the chain as its own.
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

// DeleteBase deletes a base backup, whether it is complete or not.
func (a Backup) DeleteBase(ctx context.Context, chain, id string) error {
	if err := a.Store.Delete(ctx, BaseName(chain, id)); err != nil {
		return err
	}
	return a.deleteNumbered(ctx, chain+"/parts/"+id, 0, "")
}

// deleteNumbered deletes the segments or parts in dir whose numbers are below before, oldest first. If before is 0,
// there is no limit. The object named except is kept.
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
