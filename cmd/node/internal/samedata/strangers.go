package samedata

import (
	"maps"

	"troupe/proto"
)

// A stranger is a peer that has this member's cluster ID, but is not in this member's member list. Usually it was added
// while this member was down. But it can also have different data. Suppose that m1 bootstraps again from the same flags
// on a new volume, which gives the same cluster ID, and that new members with other IDs join. If m1 later starts on its
// old volume, their leader would append entries to the old data. So a member that starts with data also compares it
// with strangers.

const (
	// anyStranger is the key, in the published results, of the result for all peers that have no entry of their own. No
	// real member has the ID 0.
	anyStranger proto.MemberID = 0
	// peersMax limits the number of tracked peers, and so the comparisons that peers outside the member list can cause.
	peersMax = 256
)

// meet starts to track the peer id so that its data gets compared, if the peer is unknown, this member is still
// catching up, and fewer than peersMax peers are tracked. The new entry in c.peers has no peer URLs, so Config.Ask gets
// them from the transport.
func (c *core) meet(id proto.MemberID) {
	if c.phase == catchingUp && id != anyStranger && len(c.peers) < peersMax {
		c.addPeers([]proto.Member{{ID: id}}, unchecked)
	}
}

// forgetStrangers stops tracking the peers that are not in the member list, unless they were found to have different
// data. It is called when the member has caught up, because its member list then contains every legitimate peer.
func (c *core) forgetStrangers() {
	maps.DeleteFunc(c.peers, func(id proto.MemberID, p *peer) bool {
		return c.facts.members.Member(id) == nil && !p.shutOut()
	})
}
