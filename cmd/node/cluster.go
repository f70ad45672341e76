package node

import (
	"context"
	"fmt"
	"io"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/node/internal/config"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport"
)

// dialConfig says how this member connects to its peers.
func dialConfig(c *Config, tls transport.Connector) transport.DialConfig {
	return transport.DialConfig{Timeout: time.Second + c.Election, LocalAddr: config.LocalAddr(c), TLS: tls}
}

// newTransport makes the transport, which does nothing until raft is bound to it. seeds are the peers that a new member
// knows of before its log names them.
func (t *Troupe) newTransport(seeds []proto.Member, l *links) error {
	var err error
	t.transport, err = transport.New(t.System, transport.Config{
		Member: t.Meta.Member, Cluster: t.Meta.Cluster, PeerURLs: URLStrings(t.cfg.AdvertisePeerURLs),
		Version: CompatibleVersion, Seeds: seeds,
		Dial: dialConfig(&t.cfg, t.tls.peer), ReadTimeout: t.cfg.RaftReadTimeout, WriteTimeout: t.cfg.RaftWriteTimeout,
		Snapshots: raftSnapshots{l},
		Removed:   func() { t.fail(raftactor.ErrRemovedFromCluster) },
		Logger:    t.log, Metrics: t.Registry,
	})
	if err != nil {
		return fmt.Errorf("start the peer transport: %w", err)
	}
	return nil
}

// raftSnapshots is transport.Snapshots for a transport that is made before raft.
type raftSnapshots struct{ links *links }

func (s raftSnapshots) Open(ctx context.Context) (*raftpb.Snapshot, io.ReadCloser, int64, error) {
	return s.links.bound().Snapshots().Open(ctx)
}

func (s raftSnapshots) Receive(ctx context.Context, m *raftpb.Message, database io.Reader) error {
	return s.links.bound().Snapshots().Receive(ctx, m, database)
}

// hasOtherVoters reports whether a quorum depends on more than one member.
func (t *Troupe) hasOtherVoters() bool {
	for _, m := range t.Membership().Members {
		if !m.IsLearner && m.ID != t.Meta.Member {
			return true
		}
	}
	return false
}
