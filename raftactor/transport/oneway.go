package transport

import (
	"troupe/proto"
	"troupe/raftactor/transport/internal/codec"
)

// OneWay reports whether this member reaches a peer that has no stream open to it.
func (t *Transport) OneWay(id proto.MemberID) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	_, reached := p.status.reached()
	return reached && p.writers[codec.Messages].Load() == nil
}
