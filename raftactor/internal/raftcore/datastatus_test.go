package raftcore

import "troupe/proto"

// setDataStatus changes what the core is told about one peer.
func (s *coreScript) setDataStatus(id proto.MemberID, name string) {
	dataStatus := map[string]proto.PeerDataStatus{"admitted": proto.PeerAdmitted, "unchecked": proto.PeerUnchecked,
		"far-behind": proto.PeerFarBehind, "differs": proto.PeerDiffers}[name]
	others := s.core.cfg.Standing
	s.core.cfg.Standing = func(peer proto.MemberID) proto.PeerDataStatus {
		if peer == id {
			return dataStatus
		}
		if others == nil {
			return proto.PeerAdmitted
		}
		return others(peer)
	}
}
