package upstream

import (
	"context"
	"iter"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/raftactor"
	"troupe/watchactor"
)

// Raft, Store and WatchStream are promised, so they cannot gain methods. The gateway works with the interfaces below,
// which the daemon's actors implement. gateway/compat.go adapts any other implementation.

// FullRaft is all that the gateway uses of the raft actor.
type FullRaft interface {
	Raft
	LeaderWatcher
	Applier
	// ProposeTracked is Propose that also tells how far the request has come.
	ProposeTracked(context.Context, *pb.InternalRaftRequest, *raftactor.EncodedWrite) (
		*proto.Result, raftactor.Progress, error)
}

// LeaderWatcher returns a context that ends when a member no longer leads.
type LeaderWatcher interface {
	WhileLeader(context.Context, proto.MemberID) (context.Context, context.CancelFunc)
}

// Applier reports whether the store has entries to work on. It never waits.
type Applier interface{ Applying() bool }

// FullStore is all that the gateway uses of the store actor.
type FullStore interface {
	Store
	Housekeeping
	QuotaNotes
	PrefixQuotas
	proto.LeaseKeys
	Compactions
	ApplyCosts
	Installs
	Terms
}

// Terms tells the term of the last entry that the published state holds.
type Terms interface{ AppliedTerm() proto.Term }

// Installs reports whether reads wait for the install of a snapshot.
type Installs interface{ ReadsWait() bool }

// ApplyCosts estimates the memory that a request takes when it is applied, beyond what its size tells.
type ApplyCosts interface {
	ApplyBytes(context.Context, *pb.InternalRaftRequest) (int64, error)
	// LoadedBytes is for the stored values that the request returns or keeps.
	LoadedBytes(context.Context, *pb.InternalRaftRequest) (int64, error)
}

// Compactions returns a channel that is closed when the compactions under way are done, or nil if there are none.
type Compactions interface{ Compacting() <-chan struct{} }

// PrefixQuotas refuses a request whose puts do not fit into the quota of a prefix.
type PrefixQuotas interface {
	CheckPrefixQuotas(*pb.InternalRaftRequest) error
}

// FullStream is all that the gateway uses of a watch stream.
type FullStream interface {
	WatchStream
	ReservingStream
	// CloseSend says that no more requests follow. NextWith may then return io.EOF once no watch is left.
	CloseSend(context.Context) error
	// Number names the stream on /debug/clients. It is 0 if the stream has no number.
	Number() uint64
	// JoinLater lets so many more bytes of events wait before revisions are joined.
	JoinLater(bytes int64)
}

// ReservingStream waits for a frame and for its memory.
type ReservingStream interface {
	NextWith(context.Context, watchactor.Credit) (WatchFrame, error)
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
