package raftcore

import (
	"maps"

	"troupe/proto"
)

// downPeers contains the members whose process was reported gone, and that have not been reachable since.
type downPeers map[proto.MemberID]bool

// forgetReturned removes the members from c.down that are reachable again or have left the cluster. It runs at each
// tick.
func (c *Core) forgetReturned() {
	maps.DeleteFunc(c.down, func(id proto.MemberID, _ bool) bool { return !c.gone(id) || c.members.Member(id) == nil })
}

// OthersMayHaveQuorum reports whether the other voters that are not known to be down would be a quorum by themselves.
func (c *Core) OthersMayHaveQuorum() bool {
	others := 0
	for _, id := range c.conf.GetVoters() {
		if id := proto.MemberID(id); id != c.cfg.Member && !c.down[id] {
			others++
		}
	}
	return others > len(c.conf.GetVoters())/2
}
