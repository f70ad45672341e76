package gateway

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/gateway/internal/upstream"
	"troupe/leaseactor"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
	"troupe/watchactor"
)

// The interfaces in Config are promised, so they cannot gain methods. The daemon's actors have more methods than these
// interfaces ask for. This file finds them, and has the default for each one that another implementation lacks.

// unannouncedLeader is how long a call trusts the status of a Raft that has no WhileLeader.
const unannouncedLeader = 10 * time.Millisecond

// The optional interfaces that are not exported.
type (
	leaderWatcher interface {
		WhileLeader(context.Context, proto.MemberID) (context.Context, context.CancelFunc)
	}
	applier interface {
		Applying() bool
		ProposeTracked(context.Context, *pb.InternalRaftRequest, *raftactor.EncodedWrite) (
			*proto.Result, raftactor.Progress, error)
	}
	compactions interface {
		Compacting() <-chan struct{}
	}
	prefixQuotas interface {
		CheckPrefixQuotas(*pb.InternalRaftRequest) error
	}
	spaceHolder interface {
		HoldsSpace() bool
	}
	leaseInspector interface {
		Inspect() leaseactor.Inspection
	}
	guardedWatch interface {
		OpenWith(owner *WatchOwner, access watchactor.Access) (WatchStream, error)
	}
	watchInspector interface {
		Inspect(ctx context.Context, streamsMax, watchesMax int) ([]proto.StreamInfo, error)
	}
	creditedStream interface {
		NextWith(ctx context.Context, credit watchactor.Credit) (WatchFrame, error)
	}
	halfCloser interface {
		CloseSend(ctx context.Context) error
	}
	streamWithNumber interface {
		Number() uint64
	}
)

// The daemon needs none of the defaults.
var (
	_ leaderWatcher    = (*raftactor.Client)(nil)
	_ applier          = (*raftactor.Client)(nil)
	_ compactions      = storeRoom{}
	_ prefixQuotas     = storeRoom{}
	_ Keyspaces        = storeRoom{}
	_ proto.LeaseKeys  = storeRoom{}
	_ leaseInspector   = (*leaseactor.Client)(nil)
	_ guardedWatch     = watchRoom{}
	_ watchInspector   = watchRoom{}
	_ creditedStream   = watchStreamRoom{}
	_ halfCloser       = watchStreamRoom{}
	_ streamWithNumber = watchStreamRoom{}
)

// resolveOptional fails with ErrBadConfig if a method is missing that has no safe default.
func resolveOptional(cfg *Config) (*upstream.Optional, error) {
	o := defaultOptional(cfg.Store)
	if raft, ok := cfg.Raft.(leaderWatcher); ok {
		o.WhileLeader = raft.WhileLeader
	}
	if raft, ok := cfg.Raft.(applier); ok {
		o.Applying, o.ProposeTracked = raft.Applying, raft.ProposeTracked
	} else {
		o.ProposeTracked = func(ctx context.Context, r *pb.InternalRaftRequest, _ *raftactor.EncodedWrite) (
			*proto.Result, raftactor.Progress, error) {
			result, err := cfg.Raft.Propose(ctx, r)
			return result, raftactor.Progress{}, err
		}
	}
	if store, ok := cfg.Store.(Housekeeping); ok {
		o.Housekeeping, o.FileStatus = store, store.FileStatus
	}
	if store, ok := cfg.Store.(compactions); ok {
		o.Compacting = store.Compacting
	}
	if store, ok := cfg.Store.(QuotaNotes); ok {
		o.NoteQuotaRaise = store.NoteQuotaRaise
	}
	if store, ok := cfg.Store.(prefixQuotas); ok {
		o.CheckPrefixQuotas = store.CheckPrefixQuotas
	}
	if store, ok := cfg.Store.(proto.LeaseKeys); ok {
		o.LeaseKeys = store
	}
	if store, ok := cfg.Store.(Keyspaces); ok {
		o.Keyspace = store.Keyspace
	}
	if leases, ok := cfg.Leases.(leaseInspector); ok {
		o.InspectLeases = leases.Inspect
	}
	if store, ok := cfg.Store.(storeRoom); ok {
		o.InspectLeases = store.countLeases(o.InspectLeases)
	}
	if watch, ok := cfg.Watch.(watchInspector); ok {
		o.InspectWatches = watch.Inspect
	}
	if cfg.Actors != nil {
		o.Picture = cfg.Actors.Picture
		o.System, _ = cfg.Actors.(*actors.System)
	}
	guarded, ok := cfg.Watch.(guardedWatch)
	if cfg.Auth != nil && !ok {
		return nil, fmt.Errorf("%w: Auth requires a Watch that checks permissions, such as WatchRoom's", ErrBadConfig)
	}
	o.OpenWatch = func(owner *WatchOwner, access watchactor.Access) (*upstream.Stream, error) {
		if access == nil {
			return resolveStream(cfg.Watch.Open(owner))
		}
		return resolveStream(guarded.OpenWith(owner, access))
	}
	return o, nil
}

func defaultOptional(store Store) *upstream.Optional {
	return &upstream.Optional{
		WhileLeader: func(ctx context.Context, _ proto.MemberID) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, unannouncedLeader)
		},
		Applying:   func() bool { return false },
		FileStatus: func() storeactor.FileStatus { return storeactor.FileStatus{} },
		HoldsSpace: func(s Snapshot) bool {
			known, ok := s.(spaceHolder)
			return !ok || known.HoldsSpace()
		},
		Compacting:        func() <-chan struct{} { return nil },
		NoteQuotaRaise:    func(proto.RequestID) {},
		CheckPrefixQuotas: func(*pb.InternalRaftRequest) error { return nil },
		LeaseKeys:         upstream.ListedKeys(store.LeaseKeys),
		Keyspace: func(context.Context, storeactor.KeyspaceQuery) (storeactor.Keyspace, error) {
			return storeactor.Keyspace{}, ErrNotImplemented
		},
		InspectLeases: func() leaseactor.Inspection { return leaseactor.Inspection{} },
		InspectWatches: func(context.Context, int, int) ([]proto.StreamInfo, error) {
			return nil, errors.New("the watch room of this member does not describe its streams")
		},
		Picture: func(int) *actors.Picture { return &actors.Picture{At: time.Now()} },
	}
}

// resolveStream does the same for a watch stream that has just been opened.
func resolveStream(opened WatchStream, err error) (*upstream.Stream, error) {
	if err != nil {
		return nil, err
	}
	s := &upstream.Stream{WatchStream: opened, CloseSend: func(context.Context) error { return nil }}
	if credited, ok := opened.(creditedStream); ok {
		s.NextWith = credited.NextWith
	} else {
		s.NextWith = reserveAfterNext(opened)
	}
	if half, ok := opened.(halfCloser); ok {
		s.CloseSend = half.CloseSend
	}
	if numbered, ok := opened.(streamWithNumber); ok {
		s.Number, s.HasNumber = numbered.Number(), true
	}
	return s, nil
}

// reserveAfterNext is the NextWith of a stream that builds its frames without asking for memory.
func reserveAfterNext(s WatchStream) func(context.Context, watchactor.Credit) (WatchFrame, error) {
	return func(ctx context.Context, credit watchactor.Credit) (WatchFrame, error) {
		frame, err := s.Next(ctx)
		if err != nil {
			return frame, err
		}
		events := proto.Body{Pieces: frame.Events}
		return frame, credit.Reserve(ctx, events.Len())
	}
}
