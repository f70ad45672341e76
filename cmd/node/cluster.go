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

// dialConfig says how this member connects to its peers.
func dialConfig(c *Config, tls transport.Connector) transport.DialConfig {
	var hosts []string
	for _, u := range c.AdvertisePeerURLs {
		hosts = append(hosts, u.Hostname())
	}
	return transport.DialConfig{Timeout: time.Second + c.Election, LocalAddr: config.LocalAddr(c), TLS: tls,
		Routes: transport.NewRoutes(hosts)}
}

// newTransport makes the transport. seeds are the peers that a new member knows of before its log names them.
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

// RemovedBy stops a member that a peer has told of its removal. A forced one also keeps its later starts from running
// raft; any other is in a majority's logs. A peer that has never run beside these files speaks of a history that a
// restore has ended.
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
