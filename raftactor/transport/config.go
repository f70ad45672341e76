package transport

import (
	"context"
	"io"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// Raft is the local raft node. Its methods must not wait. They are called from any goroutine, including from within
// Send.
type Raft interface {
	// Receive takes over a message from a peer. It is addressed to this member and is not a MsgSnap.
	Receive(m *raftpb.Message)
	// ReportUnreachable reports that messages to a member were dropped or may have been lost.
	ReportUnreachable(id proto.MemberID)
	// ReportSnapshot is called exactly once for each MsgSnap passed to Send.
	ReportSnapshot(id proto.MemberID, delivered bool)
	// ReportUndelivered returns a MsgProp of which no byte was sent, so that it is safe to propose again.
	ReportUndelivered(m *raftpb.Message)
	// ReportDown is called for a troupe peer whose streams have ended in both directions, and whose URLs all refuse
	// connections. It follows the last Receive from those streams.
	ReportDown(id proto.MemberID)
}

// Snapshots provides and stores database snapshots. Its methods may block until their context ends.
type Snapshots interface {
	// Open returns the current database and its description, which replaces the Snapshot of the outgoing MsgSnap.
	Open(ctx context.Context) (s *raftpb.Snapshot, database io.ReadCloser, size int64, err error)
	// Receive saves and checks the database, then passes m to raft. An error is answered with status 500.
	Receive(ctx context.Context, m *raftpb.Message, database io.Reader) error
}

// Config configures a Transport.
type Config struct {
	Member  proto.MemberID
	Cluster proto.ClusterID
	// PeerURLs are this member's advertised URLs.
	PeerURLs []string
	// Version is the etcd version announced to peers, as major.minor.patch.
	Version string
	// Seeds are members known from a join or bootstrap. They are peers until the membership lists them as members or
	// as removed.
	Seeds []proto.Member
	Dial  DialConfig
	// ReadTimeout and WriteTimeout limit how long a connection may make no progress. Zero means 5 s.
	ReadTimeout, WriteTimeout time.Duration
	// Raft receives messages and reports.
	Raft      Raft
	Snapshots Snapshots
	// Removed is called at most once, when a peer answers that this member was removed. It must not wait. It may be nil.
	Removed func(by proto.MemberID, forced bool)
	// ForcedOut are the members that --force-new-cluster has removed here. They are told that it was forced.
	ForcedOut []proto.MemberID
	// CalledByOtherCluster gets a URL of each caller that is refused for its cluster ID. It must not wait. It may be nil.
	CalledByOtherCluster func(url string)
	Logger               zerolog.Logger
	// Metrics may be nil.
	Metrics prometheus.Registerer
}
