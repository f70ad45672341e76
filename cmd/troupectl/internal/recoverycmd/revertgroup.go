package recoverycmd

import (
	"cmp"
	"slices"
)

// revert --by keeps or undoes a transaction whole. Say that shop has moved 10 from account a to b, and that bank has
// since added 5 to b. Then b stays, because it has a change of somebody else. If a went back alone, the 10 would exist
// twice.
//
// A key goes back to the target in one write, which undoes all its transactions. So those that share a key stand or
// fall together, and their keys form a group.

// keyGroup is the selected keys that one user's transactions connect.
type keyGroup struct {
	keys []*revertKey
	// outside is a key that one of those transactions has changed, and that is not selected. It is empty if there is none.
	outside string
}

// tie puts the selected keys of a transaction, of which there is at least one, into one group.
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

// holdsBack reports whether the key keeps the rest of its group from going back.
//
// So does one that is as it was at the target, if others have made it so. For example, shop has moved a job from todo
// to running, and a worker has finished and deleted it. Putting it back into todo would run it twice.
func (k *revertKey) holdsBack() bool {
	if k.planned == "" {
		return k.builtOn || k.unarchived && !k.changedLater
	}
	return !k.planned.writes()
}

// keepGroupsWhole takes the groups out of the plan that cannot go back entirely.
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

// byGroup moves the keys of each group next to its first.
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

// cutBetweenGroups moves a cut before keys[at] back to the beginning of that key's group, or else on to the group's
// end if that is at most limit. Only a group that fills all the room is divided.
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

// dropBrokenGroups leaves alone the rest of each group in a batch of which a key has turned out to stay.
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

// halfUndone returns a key that has stayed although others of its group went back, or nil. That can happen only to a
// group that took several transactions.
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
