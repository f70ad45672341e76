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
	// Server is objectstore.Server of the store.
	Server string
	// Recipients are the member's own keys, which Source.Policy may replace.
	Recipients []age.Recipient
	ChainList  ChainList
	// OriginFile keeps Bootstrap for later starts. It may be nil.
	OriginFile ChainList
	// MemoryFile keeps which moments the member has seen to be restorable. It may be nil.
	MemoryFile ChainList
	Source     Source
	// CheckTimeline, unless nil, runs whenever the member looks for its chain. It joins or begins none while that fails.
	CheckTimeline func(ctx context.Context, chains []string) error
	// Ownership, unless nil, decides whether the member may write to the store.
	Ownership Ownership
	// RetentionChanged, unless nil, is called when Client.Retention has a new result. It must not wait.
	RetentionChanged func()
	// WallClock, unless nil, replaces the wall clock. It takes a reading of the actor system's, which is monotonic.
	WallClock func(monotonic time.Time) time.Time

	Log     zerolog.Logger
	Metrics prometheus.Registerer
}

// Settings is the part of Config that the core knows.
type Settings struct {
	// FlushInterval separates segments, and BaseInterval bases. Retention is the age of the oldest moment that is kept;
	// 0 keeps all.
	FlushInterval, BaseInterval, Retention time.Duration
	// DefaultRetention says that no operator has chosen Retention, so it yields to a longer one in the archive.
	DefaultRetention bool

	Cluster     proto.ClusterID
	Member      proto.MemberID
	LeaseTTLMin int64
	// Bootstrap is continuous.Empty or continuous.Restored at the first start of a data directory that was made so.
	Bootstrap continuous.OriginKind
}

// Ownership is the right to write to an archive. Both methods fail with continuous.ErrNotOwner without it.
type Ownership interface {
	// Claim runs before the member joins or begins a chain. It takes the names of the archive's chains.
	Claim(ctx context.Context, chains []string, c Claimant) error
	// Confirm runs in each maintenance pass.
	Confirm(ctx context.Context) error
}

// Claimant is what a member knows when it claims an archive.
type Claimant struct {
	// Now is its wall time.
	Now time.Time
	// Holds reports whether its WAL proves a segment to be of its own history.
	Holds func(context.Context, *continuous.Header) (bool, error)
}

// ChainList stores the names of the chains that hold this member's history.
type ChainList interface {
	// Read returns what was last written, or nothing.
	Read() ([]byte, error)
	// Write replaces the list atomically and durably.
	Write(ctx context.Context, text []byte) error
}

// Source is the member that is archived. Only the methods with a context may wait.
type Source interface {
	snapshotactor.Source
	// Ready reports whether the member has joined its cluster.
	Ready() bool
	// Alone reports whether it is the only member.
	Alone() bool
	// Position returns the last applied entry and the revision after it.
	Position() (proto.Index, proto.Revision)
	DatabaseBytes() int64
	// Policy is that of the last applied entry.
	Policy() Policy
	// Linearize waits until the member has applied all that the cluster has acknowledged.
	Linearize(ctx context.Context) error
	// Propose commits and applies a request that changes nothing.
	Propose(ctx context.Context) error
	// Read returns at least one of the applied entries after an index, up to through, or raftactor.ErrNotRetained.
	Read(ctx context.Context, after, through proto.Index) ([]*raftpb.Entry, error)
	// Retain asks the WAL to keep the entries after an index, as far as its budget and the disk allow.
	Retain(after proto.Index)
}

func observe(s Source, c clock, keys *keyChooser) facts {
	index, _ := s.Position()
	policy := s.Policy() // after the position, so that it is no older
	now, offset := c.nowAndOffset()
	return facts{now: now, wallOffset: offset, ready: s.Ready(), alone: s.Alone(), diskFull: s.DiskFull(), applied: index,
		databaseBytes: s.DatabaseBytes(), policy: policy, wantedKeys: keys.choose(policy)}
}
