package backupactor

import (
	"context"
	"time"

	"filippo.io/age"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/continuous"
	"troupe/cmd/internal/backup/objectstore"
	"troupe/cmd/internal/backup/snapshotactor"
	"troupe/proto"
)

// Config configures the actor.
type Config struct {
	Settings
	Store objectstore.Store
	// Server is the host of the object store's endpoint, as objectstore.Server returns it. It is empty for a directory.
	Server string
	// Recipients are the public keys from this member's --backup-encrypt-to. Policy.OtherKeys may override them.
	Recipients []age.Recipient
	ChainList  ChainList
	// OriginFile stores Settings.Bootstrap, which only the first start provides, for later starts. It may be nil.
	OriginFile ChainList
	// MemoryFile stores which restore points the member has seen in the backup, so that it notices if they vanish. It
	// may be nil.
	MemoryFile ChainList
	Source     Source
	// CheckTimeline, unless nil, is called with the names of all chains whenever the member searches for its chain. As
	// long as it returns an error, the member neither joins nor begins a chain.
	CheckTimeline func(ctx context.Context, chains []string) error
	// Ownership, unless nil, decides whether the member may write to the object store.
	Ownership Ownership
	// RetentionChanged, unless nil, is called when the result of Client.Retention changes. It must not block.
	RetentionChanged func()
	// WallClock, unless nil, replaces the wall clock. It converts a reading of the actor system's monotonic clock to a
	// wall time.
	WallClock func(monotonic time.Time) time.Time

	Log     zerolog.Logger
	Metrics prometheus.Registerer
}

// Settings is the part of Config that the core uses for its decisions.
type Settings struct {
	// FlushInterval is the time between two log segments, and BaseInterval the time between two base backups. Retention
	// is how long restore points are kept; 0 keeps them forever.
	FlushInterval, BaseInterval, Retention time.Duration
	// DefaultRetention is set if Retention is the default, and not an operator's choice. If the backup records a longer
	// retention, that longer retention is then used instead.
	DefaultRetention bool

	Cluster     proto.ClusterID
	Member      proto.MemberID
	LeaseTTLMin int64
	// Bootstrap is set only at the first start of a data directory. It is continuous.Empty if the cluster was
	// bootstrapped without data, and continuous.Restored if it was restored from a backup.
	Bootstrap continuous.OriginKind
}

// Ownership checks that the member's cluster may write to the continuous backup. If it may not, both methods return
// continuous.ErrNotOwner.
type Ownership interface {
	// Claim records the cluster as an owner of the backup. It is called before the member joins or begins a chain.
	// chains has the names of all chains in the backup.
	Claim(ctx context.Context, chains []string, c Claimant) error
	// Confirm checks that the cluster still owns the backup. It is called in each maintenance pass.
	Confirm(ctx context.Context) error
}

// Claimant describes the member that calls Ownership.Claim.
type Claimant struct {
	// Now is the member's wall time.
	Now time.Time
	// Holds reports whether the member's WAL proves that a segment belongs to the member's own timeline.
	Holds func(context.Context, *continuous.Header) (bool, error)
}

// ChainList is a small file in the member's data directory. Config.ChainList holds the names of the chains that this
// member has joined. Config.OriginFile and Config.MemoryFile use the same interface for other content.
type ChainList interface {
	// Read returns the text that was last written, or no text if none was.
	Read() ([]byte, error)
	// Write replaces the text atomically and durably.
	Write(ctx context.Context, text []byte) error
}

// Source is the member that is backed up. Only the methods that take a context may block.
type Source interface {
	snapshotactor.Source
	// Ready reports whether the member has joined its cluster.
	Ready() bool
	// Alone reports whether the cluster has no other member.
	Alone() bool
	// Position returns the index of the last applied entry, and the revision after that entry.
	Position() (proto.Index, proto.Revision)
	DatabaseBytes() int64
	// Policy returns the backup policy as of the last applied entry.
	Policy() Policy
	// Linearize waits until the member has applied all that the cluster has acknowledged.
	Linearize(ctx context.Context) error
	// Propose commits and applies a request that changes nothing.
	Propose(ctx context.Context) error
	// Read returns applied entries from the WAL, from index after+1 up to at most through. It returns at least one
	// entry, or raftactor.ErrNotRetained if the WAL no longer has the first one.
	Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error)
	// Retain asks the WAL to keep the entries after an index, as far as its budget and the disk allow.
	Retain(after proto.Index)
}

func observe(s Source, c clock, keys *keyChooser) facts {
	index, _ := s.Position()
	policy := s.Policy() // read after the position, so that the policy is at least as new as index
	now, offset := c.nowAndOffset()
	return facts{now: now, wallOffset: offset, ready: s.Ready(), alone: s.Alone(), diskFull: s.DiskFull(), applied: index,
		databaseBytes: s.DatabaseBytes(), policy: policy, wantedKeys: keys.choose(policy)}
}
