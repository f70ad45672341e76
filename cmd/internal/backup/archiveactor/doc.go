// Package archiveactor is the archive actor, which backs a member up continuously in the format of package archive.
//
// The actor only notes when each entry was applied, and schedules two jobs that run beside it, so nothing in the member
// waits for the object store. The log job copies committed entries from the WAL into segments, or follows the member
// that does. The upkeep job takes bases and prunes.
package archiveactor

import (
	"context"
	"time"

	"filippo.io/age"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
)

// Config configures the actor.
type Config struct {
	Store      objectstore.Store
	Recipients []age.Recipient
	// FlushInterval separates segments, and BaseInterval bases. Retention is the age of the oldest moment that is kept;
	// 0 keeps all.
	FlushInterval, BaseInterval, Retention time.Duration

	Cluster     proto.ClusterID
	Member      proto.MemberID
	LeaseTTLMin int64
	// ChainsFile is the path in the data directory that lists the chains of this member's history.
	ChainsFile string
	Source     Source

	Log     zerolog.Logger
	Metrics prometheus.Registerer
}

// Source is the member that is archived. Only the methods with a context may wait.
type Source interface {
	snapshotactor.Source
	// Ready reports whether the member has joined its cluster.
	Ready() bool
	// Position returns the last applied entry and the revision after it.
	Position() (proto.Index, proto.Revision)
	DatabaseBytes() int64
	// Linearize waits until the member has applied all that the cluster has acknowledged.
	Linearize(ctx context.Context) error
	// Propose commits and applies a request that changes nothing.
	Propose(ctx context.Context) error
	// Read returns at least one of the applied entries after an index, up to through, or raftactor.ErrNotRetained.
	Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error)
	// Retain asks the WAL to keep the entries after an index, as far as its budget and the disk allow.
	Retain(after proto.Index)
}
