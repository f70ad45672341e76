package recoverycmd

import (
	"cmp"
	"slices"
)

// This file makes revert --by keep or undo each transaction as a whole. Suppose the user shop has moved 10 from account
// a to account b, and the user bank has since added 5 to b. revert --by shop leaves b alone, because another user has
// changed it. If a were reverted alone, the 10 would exist twice. So a is left alone too.
//
// A key returns to its old state in a single write, which undoes all transactions that have changed the key since.
// Transactions that share a key must therefore be undone together or not at all. Their keys form a keyGroup.

// keyGroup is a set of selected keys that must be reverted together, because transactions of the --by user connect
// them.
type keyGroup struct {
	keys []*revertKey
	// outside is a key that one of the group's transactions has changed, but that the revert has not selected. It is empty
	// if there is no such key.
	outside string
}

// tie puts keys, which one transaction has written, into one keyGroup, so that they are reverted together or not at
// all. It merges the groups that they already belong to. keys must not be empty. outside is a key that the transaction
// has also written but that the user has not selected for the revert, or "".
func tie(keys []*revertKey, outside string) {
	whole := &keyGroup{outside: outside}
	for _, k := range keys {
		part := k.group
		if part == whole {
			continue
		}
		if part == nil {
			part = &keyGroup{keys: []*revertKey{k}}
		}
		if len(part.keys) > len(whole.keys) {
			whole, part = part, whole
		}
		for _, moved := range part.keys {
			moved.group = whole
		}
		whole.keys = append(whole.keys, part.keys...)
		whole.outside = cmp.Or(whole.outside, part.outside)
		k.group = whole
	}
}

// holdsBack reports whether the key prevents the rest of its group, the keys that transactions link to it, from being
// reverted. That is so if the plan leaves the key alone although it differs from the target, the state to go back to.
//
// A key that equals the target also blocks its group if another user may have brought it back to that state. For
// example, the user shop has moved a job from the key todo to the key running, and a worker has finished the job and
// deleted running. Restoring todo would run the job twice.
func (k *revertKey) holdsBack() bool {
	if k.planned == "" {
		return k.builtOn || k.unarchived && !k.changedLater
	}
	return !k.planned.writes()
}

// keepGroupsWhole cancels the planned writes of every group that cannot be reverted completely.
func (p *revertPlan) keepGroupsWhole() {
	held := map[*keyGroup]bool{}
	for _, k := range p.keys {
		held[k.group] = held[k.group] || k.holdsBack()
	}
	for _, k := range p.keys {
		switch {
		case k.group == nil || !k.planned.writes():
			continue
		case held[k.group]:
			k.planned = actionTied
		case k.group.outside != "":
			k.planned = actionPartial
			p.outside = k.group.outside
		default:
			continue
		}
		k.outcome = k.planned
	}
}

// byGroup reorders keys so that the keys of each group directly follow the group's first key.
func byGroup(keys []*revertKey) []*revertKey {
	place := make(map[*revertKey]int, len(keys))
	first := map[*keyGroup]int{}
	for i, k := range keys {
		if _, met := first[k.group]; !met || k.group == nil {
			first[k.group] = i
		}
		place[k] = first[k.group]
	}
	slices.SortStableFunc(keys, func(a, b *revertKey) int { return cmp.Compare(place[a], place[b]) })
	return keys
}

// cutBetweenGroups adjusts at, the index at which keys is split into two transactions, so that each keyGroup (keys that
// must be reverted together) stays whole if possible. It moves the cut back to the start of the group of keys[at]. If
// that group starts at index 0, it instead moves the cut forward to the group's end, provided that is at most limit. So
// a group is split only if it fills the whole transaction.
func cutBetweenGroups(keys []*revertKey, at, limit int) int {
	if at == len(keys) || keys[at].group == nil {
		return at
	}
	group := keys[at].group
	if begin := slices.IndexFunc(keys, func(k *revertKey) bool { return k.group == group }); begin > 0 {
		return begin
	}
	for end := at; end <= limit && end < len(keys); end++ {
		if keys[end].group != group {
			return end
		}
	}
	return at
}

// dropBrokenGroups handles keys in batch that turned out not to be revertible. It cancels the pending writes of the
// other keys in the batch that belong to the same keyGroup, so that no transaction is undone in part.
func dropBrokenGroups(batch []*revertKey) {
	broken := map[*keyGroup]bool{}
	for _, k := range batch {
		broken[k.group] = broken[k.group] || k.stays()
	}
	for _, k := range batch {
		if k.group != nil && broken[k.group] && k.outcome == "" {
			k.outcome = actionTied
		}
	}
}

func (k *revertKey) stays() bool { return k.outcome != "" && !k.outcome.writes() }

// halfUndone returns a key that was not reverted although other keys of its keyGroup (keys that must be reverted
// together) were, or nil if there is none. This can happen only to a group that the revert had to write in several
// transactions.
func (p *revertPlan) halfUndone() *revertKey {
	written := map[*keyGroup]bool{}
	for _, k := range p.keys {
		written[k.group] = written[k.group] || k.outcome.writes()
	}
	for _, k := range p.keys {
		if k.group != nil && written[k.group] && k.stays() {
			return k
		}
	}
	return nil
}
