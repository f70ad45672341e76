package node

import (
	"fmt"
	"time"

	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/start"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport"
)

// dialConfig returns the settings with which this member connects to its peers.
func dialConfig(c *Config, tls transport.Connector) transport.DialConfig {
	var hosts []string
	for _, u := range c.AdvertisePeerURLs {
		hosts = append(hosts, u.Hostname())
	}
	return transport.DialConfig{Timeout: time.Second + c.Election, LocalAddr: config.LocalAddr(c), TLS: tls,
		Routes: transport.NewRoutes(hosts)}
}

// newTransport creates the peer transport. seeds are the peers that a new member can contact before its log contains
// the membership.
func (t *Troupe) newTransport(seeds []proto.Member) error {
	var err error
	t.transport, err = transport.New(t.System, transport.Config{
		Member: t.Meta.Member, Cluster: t.Meta.Cluster, PeerURLs: URLStrings(t.cfg.AdvertisePeerURLs),
		Version: CompatibleVersion, Seeds: seeds,
		Dial: t.peerDial, ReadTimeout: t.cfg.RaftReadTimeout, WriteTimeout: t.cfg.RaftWriteTimeout,
		Raft: t.Raft, Snapshots: snapshots{t.Raft.Snapshots(), t},
		Removed: t.RemovedBy, ForcedOut: t.forcedOut,
		CalledByOtherCluster: func(url string) { t.Compare.CalledFrom(url) },
		Logger:               t.log, Metrics: t.Registry,
	})
	if err != nil {
		return fmt.Errorf("start the peer transport: %w", err)
	}
	return nil
}

// RemovedBy stops this member because peer has reported that the member was removed from the cluster. forced is true if
// --force-new-cluster has removed it.
//
// An ordinary removal is in the logs of a majority, but a forced removal is not. Suppose that m1 has forced m2 and m3
// out. If m2 and m3 were restarted while m1 is down, they would form a quorum of their own. So for a forced removal,
// RemovedBy also stores a finding, a record in member/findings, that keeps later starts from running raft.
//
// RemovedBy stores no finding if this member's database lists peer as a member that has never started. The peer then
// reports a removal that happened in the old cluster, before this member was restored from a backup.
func (t *Troupe) RemovedBy(peer proto.MemberID, forced bool) {
	var teller *proto.Member
	if members := t.Membership(); members != nil {
		teller = members.Member(peer)
	}
	if !forced || teller != nil && len(teller.ClientURLs) == 0 {
		t.Member.Fail(raftactor.ErrRemovedFromCluster)
		return
	}
	t.Member.Report(start.RemovedBy(&t.cfg, peer), raftactor.ErrRemovedFromCluster)
}

// hasOtherVoters reports whether a quorum depends on more than one member.
func (t *Troupe) hasOtherVoters() bool { return t.Membership().HasOtherVoters(t.Meta.Member) }
