package protections

import (
	"slices"

	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/revocations"
	"troupe/proto"
)

// planner chooses the next change of the revocation records.
//
// Making a plan takes time for each revocation, and a long list needs a hundred entries. So the planner keeps a plan
// until all its changes are applied, by this member or by another one with the same list.
type planner struct {
	changes []proto.RevocationChange
	// The plan was made from these.
	lists   *certs.OwnLists
	records *proto.Revocations
}

// next returns false if there is nothing to propose.
func (p *planner) next(m *proto.Membership, lists *certs.OwnLists,
	decoder *revocations.Decoder) (proto.RevocationChange, bool) {
	p.dropApplied(m.Revocations)
	if lists != p.lists || len(p.changes) == 0 && m.Revocations != p.records {
		p.lists, p.records = lists, m.Revocations
		p.changes = revocations.Plan(decoder.Decode(m.Revocations), lists.Lists)
		p.dropApplied(m.Revocations)
	}
	if len(p.changes) > 0 {
		change := p.changes[0]
		p.changes = p.changes[1:]
		return change, true
	}
	text := recordToRepeat(m)
	return proto.RevocationChange{Add: text}, text != ""
}

// discard follows a failed proposal. The rest of the plan may be outdated when the member can propose again.
func (p *planner) discard() { *p = planner{} }

func (p *planner) dropApplied(records *proto.Revocations) {
	first := slices.IndexFunc(p.changes, func(c proto.RevocationChange) bool { return hasEffect(c, records) })
	if first < 0 {
		p.changes = nil
		return
	}
	p.changes = p.changes[first:]
}
