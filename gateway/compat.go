package gateway

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway/internal/upstream"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
	"troupe/watchactor"
)

// This file adapts a Raft, Store or Watch that has only the promised methods; see internal/upstream/full.go.

// unannouncedLeader is how long a call trusts the status of a Raft that has no WhileLeader.
const unannouncedLeader = 10 * time.Millisecond

// tracking marks a Raft whose ProposeTracked may replace its Propose. Having that method is not enough: a Raft that
// embeds the client in order to wrap Propose inherits it.
type tracking interface{ TracksProposals() }

func fullRaft(r Raft) upstream.FullRaft {
	foreign := foreignRaft{r, optional[upstream.LeaderWatcher](r, absent{}), optional[upstream.Applier](r, absent{})}
	switch r.(type) {
	case *raftactor.Client, tracking:
		return optional[upstream.FullRaft](r, foreign)
	}
	return foreign
}

type foreignRaft struct {
	Raft
	upstream.LeaderWatcher
	upstream.Applier
}

func (f foreignRaft) ProposeTracked(ctx context.Context, r *pb.InternalRaftRequest, _ *raftactor.EncodedWrite) (
	*proto.Result, raftactor.Progress, error) {
	result, err := f.Propose(ctx, r)
	return result, raftactor.Progress{}, err
}

func fullStore(s Store, r Raft) upstream.FullStore {
	return completeStore{s, optional[Housekeeping](s, absent{}), optional[QuotaNotes](s, absent{}),
		optional[upstream.PrefixQuotas](s, absent{}), optional[upstream.Compactions](s, absent{}),
		optional[upstream.ApplyCosts](s, absent{}), optional[upstream.Installs](s, absent{}),
		optional[attachedKeys](s, upstream.ListedKeys(s.LeaseKeys)), optional[upstream.Terms](s, currentTerm{r})}
}

// currentTerm stands in for a Store that does not tell its term.
type currentTerm struct{ raft Raft }

func (c currentTerm) AppliedTerm() proto.Term { return c.raft.Status().Term }

// optional returns an actor as the interface I, if it implements that.
func optional[I, A comparable](actor A, otherwise I) I {
	if own, ok := any(actor).(I); ok {
		return own
	}
	return otherwise
}

// attachedKeys can be embedded beside Store, which has a method LeaseKeys.
type attachedKeys = proto.LeaseKeys

type completeStore struct {
	Store
	Housekeeping
	QuotaNotes
	upstream.PrefixQuotas
	upstream.Compactions
	upstream.ApplyCosts
	upstream.Installs
	attachedKeys
	upstream.Terms
}

// absent stands in for the optional interfaces that a Raft or Store lacks.
type absent struct{}

func (absent) WhileLeader(ctx context.Context, _ proto.MemberID) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, unannouncedLeader)
}

func (absent) ReadsWait() bool                                 { return false }
func (absent) Applying() bool                                  { return false }
func (absent) Compacting() <-chan struct{}                     { return nil }
func (absent) Defragment(context.Context) error                { return ErrNotImplemented }
func (absent) Hash(context.Context) (HashKV, error)            { return HashKV{}, ErrNotImplemented }
func (absent) Snapshot(context.Context) (Snapshot, error)      { return nil, ErrNotImplemented }
func (absent) FileStatus() storeactor.FileStatus               { return storeactor.FileStatus{} }
func (absent) NoteQuotaRaise(proto.RequestID)                  {}
func (absent) CheckPrefixQuotas(*pb.InternalRaftRequest) error { return nil }

func (absent) LoadedBytes(context.Context, *pb.InternalRaftRequest) (int64, error) { return 0, nil }

func (absent) ApplyBytes(context.Context, *pb.InternalRaftRequest) (int64, error) { return 0, nil }

// guardedWatch is a Watch that checks permissions. There is no safe default, so Config.Auth requires it.
type guardedWatch interface {
	OpenWith(owner *WatchOwner, access watchactor.Access) (WatchStream, error)
}

// openWatch starts a watch stream for a call. access is nil without Config.Auth.
func (s *Server) openWatch(ctx context.Context, access watchactor.Access) (_ upstream.FullStream, err error) {
	var stream WatchStream
	if owner := connectionOf(ctx).watchOwner(); access == nil {
		stream, err = s.cfg.Watch.Open(owner)
	} else {
		stream, err = s.cfg.Watch.(guardedWatch).OpenWith(owner, access)
	}
	if full, ok := stream.(upstream.FullStream); ok || err != nil {
		return full, err
	}
	return foreignStream{stream}, nil
}

// foreignStream adds the methods that a stream lacks.
type foreignStream struct{ WatchStream }

func (s foreignStream) NextWith(ctx context.Context, credit watchactor.Credit) (WatchFrame, error) {
	if own, ok := s.WatchStream.(upstream.ReservingStream); ok {
		return own.NextWith(ctx, credit)
	}
	frame, err := s.Next(ctx)
	if err != nil {
		return frame, err
	}
	events := proto.Body{Pieces: frame.Events}
	return frame, credit.Reserve(ctx, events.Len())
}

func (s foreignStream) CloseSend(ctx context.Context) error {
	if half, ok := s.WatchStream.(interface{ CloseSend(context.Context) error }); ok {
		return half.CloseSend(ctx)
	}
	return nil
}

func (foreignStream) JoinLater(int64) {}

func (s foreignStream) Number() uint64 {
	if numbered, ok := s.WatchStream.(interface{ Number() uint64 }); ok {
		return numbered.Number()
	}
	return 0
}
