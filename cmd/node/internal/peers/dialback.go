package peers

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"troupe/proto"
	"troupe/proto/urltext"
	"troupe/raftactor/transport/peerapi"
)

// dialBackMax outlasts two DNS caches of 30 s in a row, such as CoreDNS and a cache on the node.
const dialBackMax = 90 * time.Second

// unresolvedMax replaces dialBackMax for a name without an address. A cache may remember that for 30 s too. But two
// waits pass before a rolling restart stops a third member, and together they outlast it.
const unresolvedMax = 20 * time.Second

// DialBackPause separates two calls of DialBack.AskVoters, and askVotersMax bounds one.
const (
	DialBackPause = 2 * time.Second
	askVotersMax  = 5 * time.Second
)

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
//
// Some headless Services publish a pod's name only while it is ready, so that the voters in turn wait for m3. The wait
// is therefore shorter if one of them finds no address for the name. m3 has to ask them: its own lookup would succeed,
// because a pod has its name in /etc/hosts.
type DialBack struct {
	// OneWay is transport.Transport.OneWay.
	OneWay func(proto.MemberID) bool
	// Status asks a peer.
	Status func(ctx context.Context, id proto.MemberID, peerURL string) (peerapi.Status, error)

	over       atomic.Bool
	unresolved atomic.Bool
}

// AskVoters finds out whether an awaited voter has no address for this member. It asks nobody once the wait is over.
func (d *DialBack) AskVoters(ctx context.Context, self proto.MemberID, members *proto.Membership,
	uptime time.Duration) {
	if d.over.Load() || uptime >= dialBackMax || members == nil {
		return
	}
	lacksAddress := func(ctx context.Context, id proto.MemberID, peerURL string) bool {
		if !d.OneWay(id) {
			return false
		}
		status, err := d.Status(ctx, id, peerURL)
		return err == nil && slices.Contains(status.Unresolved, self)
	}
	d.unresolved.Store(AnyOtherVoter(ctx, members, self, askVotersMax, lacksAddress))
}

// Awaited says which voter a serving member waits for, or returns "". It is safe for concurrent use.
func (d *DialBack) Awaited(raft *proto.RaftStatus, members *proto.Membership, uptime time.Duration) string {
	self := members.Member(raft.Member)
	if d.over.Load() || self == nil || self.IsLearner {
		return ""
	}
	limit := dialBackMax
	cause := "DNS has its old address"
	if d.unresolved.Load() {
		limit = unresolvedMax
		cause = "DNS lists only ready members"
	}
	i := slices.IndexFunc(members.Members, func(m proto.Member) bool { return !m.IsLearner && d.OneWay(m.ID) })
	if i < 0 || raft.IsLeader() || uptime >= limit || !HasHostName(self.PeerURLs) {
		d.over.Store(true)
		return ""
	}
	voter := members.Members[i]
	return fmt.Sprintf("%s has not connected to this member yet, perhaps because %s; waiting up to %v more",
		cmp.Or(voter.Name, voter.ID.String()), cause, (limit - uptime).Round(time.Second))
}

// HasHostName reports whether a member with these peer URLs depends on DNS.
func HasHostName(peerURLs []string) bool { return slices.ContainsFunc(peerURLs, hasHostName) }

func hasHostName(peerURL string) bool {
	u, err := urltext.Parse(peerURL)
	if err != nil {
		return false
	}
	_, err = netip.ParseAddr(u.Hostname())
	return err != nil
}
