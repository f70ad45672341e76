package peers

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"troupe/proto"
)

// dialBackMax outlasts two DNS caches of 30 s in a row, such as CoreDNS and a cache on the node.
const dialBackMax = 90 * time.Second

// DialBack keeps a rolling restart from going on while the other voters still have this member's old address.
//
// Two members work together if either can dial the other. So m3, restarted at a new address, serves at once, although
// a DNS cache still has its old one. If m2 is restarted now, m2 and m3 cannot dial each other, and stopping m1 loses
// the quorum. m3 therefore fails /readyz until every voter that it reaches has dialed it.
//
// The wait must cause no outage itself. It refuses no request, and a voter that is down or cut off counts only until
// the first dial has failed. The leader does not wait, so a cluster with a quorum has a ready member, also after all
// have restarted. A firewall may block one direction for good, so the wait ends after dialBackMax. Once over, it does
// not begin again.
type DialBack struct {
	// OneWay is transport.Transport.OneWay.
	OneWay func(proto.MemberID) bool
	over   atomic.Bool
}

// Awaited says which voter a serving member waits for, or returns "". It is safe for concurrent use.
func (d *DialBack) Awaited(raft *proto.RaftStatus, members *proto.Membership, uptime time.Duration) string {
	self := members.Member(raft.Member)
	if d.over.Load() || self == nil || self.IsLearner {
		return ""
	}
	i := slices.IndexFunc(members.Members, func(m proto.Member) bool { return !m.IsLearner && d.OneWay(m.ID) })
	if i < 0 || raft.IsLeader() || uptime >= dialBackMax || !slices.ContainsFunc(self.PeerURLs, hasHostName) {
		d.over.Store(true)
		return ""
	}
	voter := members.Members[i]
	return fmt.Sprintf("%s has not connected to this member yet, perhaps because DNS has its old address; "+
		"waiting up to %v more", cmp.Or(voter.Name, voter.ID.String()), (dialBackMax - uptime).Round(time.Second))
}

func hasHostName(peerURL string) bool {
	u, err := url.Parse(peerURL)
	if err != nil {
		return false
	}
	_, err = netip.ParseAddr(u.Hostname())
	return err != nil
}
