package upstream

import (
	"context"
	"iter"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/leaseactor"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
	"troupe/watchactor"
)

// Optional has what the gateway uses of the actors beyond the interfaces of its Config. gateway.New fills it once, with
// a default for each method that is missing. Only Housekeeping and System may be nil.
type Optional struct {
	// WhileLeader returns a context that ends when the member no longer leads.
	WhileLeader func(context.Context, proto.MemberID) (context.Context, context.CancelFunc)
	// Applying reports whether the store has entries to work on. It never waits.
	Applying func() bool
	// ProposeTracked is Raft.Propose that also tells how far the request has come.
	ProposeTracked func(context.Context, *pb.InternalRaftRequest, *raftactor.EncodedWrite) (
		*proto.Result, raftactor.Progress, error)

	// Housekeeping is nil for a Store without a database.
	Housekeeping Housekeeping
	// FileStatus tells whether the disk of the database is full. It never waits.
	FileStatus func() storeactor.FileStatus
	// HoldsSpace reports whether closing a snapshot could help a full disk.
	HoldsSpace func(Snapshot) bool
	// Compacting returns a channel that is closed when the compactions under way are done, or nil if there are none.
	Compacting func() <-chan struct{}
	// NoteQuotaRaise is that of QuotaNotes.
	NoteQuotaRaise func(proto.RequestID)
	// CheckPrefixQuotas refuses a request whose puts do not fit into the quota of a prefix.
	CheckPrefixQuotas func(*pb.InternalRaftRequest) error
	// LeaseKeys iterates over the keys of a lease.
	LeaseKeys proto.LeaseKeys

	// OpenWatch starts a watch stream. access must be nil if the gateway has no Auth.
	OpenWatch func(owner *WatchOwner, access watchactor.Access) (*Stream, error)

	// These serve the debug pages.
	Keyspace       func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error)
	InspectLeases  func() leaseactor.Inspection
	InspectWatches func(ctx context.Context, streamsMax, watchesMax int) ([]proto.StreamInfo, error)
	Picture        func(perKind int) *actors.Picture

	// System runs the gateway actor. If it is nil, a private system does.
	System *actors.System
}

// Stream is a WatchStream with its optional methods.
type Stream struct {
	WatchStream
	// NextWith waits for a frame and for its memory.
	NextWith func(context.Context, watchactor.Credit) (WatchFrame, error)
	// CloseSend says that no more requests follow. NextWith may then return io.EOF once no watch is left.
	CloseSend func(context.Context) error
	// Number names the stream in the result of InspectWatches, if HasNumber is set.
	Number    uint64
	HasNumber bool
}

// ListedKeys is a proto.LeaseKeys made of a function that lists them.
type ListedKeys func(proto.LeaseID) [][]byte

// AttachedKeys implements proto.LeaseKeys.
func (f ListedKeys) AttachedKeys(id proto.LeaseID) iter.Seq[[]byte] { return slices.Values(f(id)) }

// Release frees a result that will not be encoded.
func Release(r *proto.Result) {
	if r.Body.Release != nil {
		r.Body.Release()
	}
}
