package samedata

import (
	"maps"

	"troupe/proto"
)

// A stranger has this cluster's ID, but the member's files do not list it. Usually it was added while the member was
// down. But a cluster that is founded again from the same flags also has the same ID, and grows with other member IDs.
// Its leader would append to an old volume of the founder. So a member that starts with data compares with strangers
// too.

const (
	// anyStranger stands for all peers that have no verdict of their own. No member has that ID.
	anyStranger proto.MemberID = 0
	// peersMax bounds the comparisons that strangers can cause.
	peersMax = 256
)

// meet begins to follow a peer, if it is a stranger. Config.Ask finds its URLs.
func (c *core) meet(id proto.MemberID) {
	if c.phase == catchingUp && id != anyStranger && len(c.peers) < peersMax {
		c.addPeers([]proto.Member{{ID: id}}, unchecked)
	}
}

// forgetStrangers runs when the member has caught up, and so lists every peer of its history.
func (c *core) forgetStrangers() {
	maps.DeleteFunc(c.peers, func(id proto.MemberID, p *peer) bool {
		return c.facts.members.Member(id) == nil && !p.shutOut()
	})
}
