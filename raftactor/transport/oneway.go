package transport

import (
	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

// OneWay reports whether this member reaches a peer that has no stream open to it. A peer counts as reached
// until the first attempt has ended, so that a slow one is not taken for dead.
func (t *Transport) OneWay(id proto.MemberID) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	untried := !p.status.tried.Load()
	_, reached := p.status.reached()
	return (reached || untried) && p.writers[codec.Messages].Load() == nil
}

// Unresolved reports whether the last attempt to reach a peer found no address for its host name.
func (t *Transport) Unresolved(id proto.MemberID) bool {
	p := t.peer(id)
	return p != nil && p.status.unresolved.Load()
}
