package transport

import (
	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

// OneWay reports whether this member can reach a peer, but the peer has not opened its message stream to this member.
// A peer counts as reachable until the first connection attempt has ended, so that a slow peer is not mistaken for a
// dead one.
func (t *Transport) OneWay(id proto.MemberID) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	untried := !p.status.tried.Load()
	_, reached := p.status.reached()
	return (reached || untried) && p.writers[codec.Messages].Load() == nil
}

// Unresolved reports whether the last attempt to reach a peer failed to resolve the peer's host name.
func (t *Transport) Unresolved(id proto.MemberID) bool {
	p := t.peer(id)
	return p != nil && p.status.unresolved.Load()
}
