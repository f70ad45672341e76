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

// dialBackMax is the longest time for which a restarted member waits for the other voters to dial it. It covers the
// expiry of two DNS caches of 30 s in a row, such as CoreDNS and a cache on the node.
const dialBackMax = 90 * time.Second

// unresolvedMax replaces dialBackMax as the longest time for which a restarted member waits for the other voters to
// dial it, if a voter's DNS lookup finds no address at all for this member. A DNS cache may keep such a negative result
// for 30 s too. A shorter limit is still enough: two members wait in turn before a rolling restart stops the third, and
// two waits together exceed 30 s.
const unresolvedMax = 20 * time.Second

// DialBackPause is the pause between two calls of DialBack.AskVoters, and askVotersMax is the timeout of one call.
const (
	DialBackPause = 2 * time.Second
	askVotersMax  = 5 * time.Second
)

// DialBack holds up a rolling restart while the other voters still resolve this member's name to its old address.
//
// Two members can communicate if either can dial the other. Suppose that m3 restarts at a new address. It dials its
// peers and serves at once, although a DNS cache still has its old address. If m2 now restarts at a new address too,
// neither m2 nor m3 can dial the other, and stopping m1 next loses the quorum. To prevent that, m3 fails /readyz until
// every voter that it can reach has dialed it back.
//
// The wait must not cause an outage itself:
//
//   - The member rejects no request because of the wait.
//   - The member waits for a voter that is down or cut off only until its first attempt to dial that voter has failed.
//   - The leader does not wait. So a cluster with a quorum has a ready member, even after all members have restarted.
//     Nor does a learner wait, or a member whose peer URLs have only IP addresses.
//   - The wait ends after dialBackMax, because a firewall may block one direction permanently.
//   - Once the wait has ended, it does not begin again.
//
// Some headless Kubernetes Services publish a pod's name only while the pod is ready. The voters then cannot dial m3
// until m3 stops waiting for them. So the wait is limited to unresolvedMax if a voter finds no address for m3's name.
// m3 has to query the voters for that. Its own lookup would succeed, because a pod has its name in /etc/hosts.
type DialBack struct {
	// OneWay reports whether this member can reach a peer that has not connected back. It is transport.Transport.OneWay.
	OneWay func(proto.MemberID) bool
	// Status requests a peer's status.
	Status func(ctx context.Context, id proto.MemberID, peerURL string) (peerapi.Status, error)

	over       atomic.Bool
	unresolved atomic.Bool
}

// AskVoters queries the voters that have not dialed this member yet, and records whether any of them finds no DNS
// address for this member. It does nothing once this member has stopped waiting to be dialed (see DialBack).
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

// Awaited returns a message that names a voter which has not dialed this member yet. It returns "" if the member need
// not wait any longer. It is safe for concurrent use.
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
