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

// Raft is the local raft node. Its methods must not block. They are called from any goroutine, including from within
// Transport.Send.
type Raft interface {
	// Receive takes ownership of a message from a peer. The message is addressed to this member and is not a MsgSnap.
	Receive(m *raftpb.Message)
	// ReportUnreachable reports that messages to a member were dropped or may have been lost.
	ReportUnreachable(id proto.MemberID)
	// ReportSnapshot is called exactly once for each MsgSnap passed to Send.
	ReportSnapshot(id proto.MemberID, delivered bool)
	// ReportUndelivered returns a MsgProp of which no byte was sent, so that it is safe to propose again.
	ReportUndelivered(m *raftpb.Message)
	// ReportDown reports that a troupe peer's process is gone: its streams have ended in both directions, and all its
	// URLs refuse connections. The call comes after the last Receive from those streams.
	ReportDown(id proto.MemberID)
}

// Snapshots provides and stores database snapshots. Its methods may block until their context ends.
type Snapshots interface {
	// Open returns the current database and its description, which replaces the Snapshot of the outgoing MsgSnap.
	Open(ctx context.Context) (s *raftpb.Snapshot, database io.ReadCloser, size int64, err error)
	// Receive saves and checks the database, and then passes m to raft. If it returns an error, the sender gets HTTP
	// status 500.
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
	// Seeds are the members that are known from a join or a bootstrap. A seed is treated as a peer until the membership
	// lists it as a member or as removed. From then on, the membership alone decides.
	Seeds []proto.Member
	Dial  DialConfig
	// ReadTimeout and WriteTimeout limit how long a connection may make no progress. Zero means 5 s.
	ReadTimeout, WriteTimeout time.Duration
	// Raft receives messages and reports.
	Raft      Raft
	Snapshots Snapshots
	// Removed, if set, is called when a peer responds that this member was removed from the cluster. forced means that
	// --force-new-cluster removed it. Removed is called at most once, and must not block.
	Removed func(by proto.MemberID, forced bool)
	// ForcedOut lists the members that --force-new-cluster has removed on this member. The response to their requests
	// states that the removal was forced.
	ForcedOut []proto.MemberID
	// CalledByOtherCluster, if set, is called with a peer URL of each sender whose request is rejected because of its
	// cluster ID. It must not block.
	CalledByOtherCluster func(url string)
	Logger               zerolog.Logger
	// Metrics may be nil.
	Metrics prometheus.Registerer
}
