package protections

import (
	"slices"

	"troupe/cmd/node/internal/certs"
	"troupe/cmd/node/internal/revocations"
	"troupe/proto"
)

// planner chooses the next change to the replicated revocation records that this member should propose. A record holds
// some of the serial numbers that one certificate revocation list revokes.
//
// The time to compute a plan grows with the number of revocations, and publishing a long list takes about a hundred
// raft entries. So the planner computes a plan once, and keeps it until all its changes are applied, a proposal fails,
// or the member's own lists change. Another member with the same list may propose some of those changes first.
type planner struct {
	changes []proto.RevocationChange
	// lists and records are the inputs from which changes was computed.
	lists   *certs.OwnLists
	records *proto.Revocations
}

// next returns the next change to propose, or false if there is none.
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

// discard drops the current plan. It is called after a failed proposal, because the remaining changes may be outdated
// by the time the member can propose again.
func (p *planner) discard() { *p = planner{} }

func (p *planner) dropApplied(records *proto.Revocations) {
	first := slices.IndexFunc(p.changes, func(c proto.RevocationChange) bool { return hasEffect(c, records) })
	if first < 0 {
		p.changes = nil
		return
	}
	p.changes = p.changes[first:]
}
