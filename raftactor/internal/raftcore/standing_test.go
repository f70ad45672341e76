package raftcore

import "troupe/proto"

// setStanding changes what the core is told about one peer.
func (s *coreScript) setStanding(id proto.MemberID, name string) {
	standing := map[string]proto.Standing{"admitted": proto.PeerAdmitted, "unchecked": proto.PeerUnchecked,
		"far-behind": proto.PeerFarBehind, "differs": proto.PeerDiffers}[name]
	others := s.core.cfg.Standing
	s.core.cfg.Standing = func(peer proto.MemberID) proto.Standing {
		if peer == id {
			return standing
		}
		if others == nil {
			return proto.PeerAdmitted
		}
		return others(peer)
	}
}
