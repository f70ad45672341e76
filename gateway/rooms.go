package gateway

import (
	"context"
	"iter"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/gateway/internal/upstream"
	"troupe/leaseactor"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
	"troupe/watchactor"
)

// The clients of the rooms, as the ports of this package. raftactor's and leaseactor's fit as they are.
var (
	_ upstream.FullRaft = (*raftactor.Client)(nil)
	_ Leases            = (*leaseactor.Client)(nil)
	_ Actors            = (*actors.System)(nil)

	_ upstream.FullStore  = storeRoom{}
	_ Keyspaces           = storeRoom{}
	_ upstream.FullStream = watchStreamRoom{}
	_ watchInspector      = watchRoom{}
)

// StoreRoom is a storeactor.Client as a Store.
func StoreRoom(c *storeactor.Client) Store { return storeRoom{c} }

// storeRoom takes Range, Txn and WaitApplied from the client as they are.
type storeRoom struct{ *storeactor.Client }

// State summarises the published state.
func (r storeRoom) State() State {
	s := r.Client.State()
	out := State{Applied: s.Applied, Revision: s.Revision, Compacted: s.Compacted, Membership: s.Membership,
		AuthEnabled: s.AuthEnabled}
	out.Sizes = Sizes{Total: s.Sizes.Total, InUse: s.Sizes.InUse, Projected: s.Sizes.Projected(s.Unwritten)}
	for _, a := range s.Alarms {
		out.Alarms = append(out.Alarms, &pb.AlarmMember{MemberID: uint64(a.Member), Alarm: a.Type})
	}
	return out
}

// AppliedTerm implements upstream.FullStore.
func (r storeRoom) AppliedTerm() proto.Term { return r.Client.State().Term }

// Compacting implements upstream.FullStore.
func (r storeRoom) Compacting() <-chan struct{} { return r.Client.State().Compacting() }

// LeaseKeys lists the keys attached to a lease.
func (r storeRoom) LeaseKeys(id proto.LeaseID) [][]byte { return r.Client.State().LeaseKeys(id) }

// AttachedKeys implements proto.LeaseKeys without copying the list.
func (r storeRoom) AttachedKeys(id proto.LeaseID) iter.Seq[[]byte] {
	return r.Client.State().AttachedKeys(id)
}

// HashKV hashes the history up to a revision.
func (r storeRoom) HashKV(ctx context.Context, revision proto.Revision) (HashKV, error) {
	h, err := r.Client.HashKV(ctx, revision)
	return HashKV{Hash: h.Hash, Revision: h.HashRevision, Compacted: h.CompactRevision, Current: h.Revision}, err
}

// Hash hashes everything in the file.
func (r storeRoom) Hash(ctx context.Context) (HashKV, error) {
	h, err := r.Client.Hash(ctx)
	return HashKV{Hash: h.Hash, Current: h.Revision}, err
}

// Snapshot gives a copy of the file. Defragment and FileStatus are the client's as they are.
func (r storeRoom) Snapshot(ctx context.Context) (Snapshot, error) {
	copied, err := r.Client.DownloadSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return copied, nil
}

// WatchRoom is a watchactor.Client as a Watch.
func WatchRoom(c *watchactor.Client) Watch { return watchRoom{c} }

// watchRoom takes Inspect and Full from the client as they are.
type watchRoom struct{ *watchactor.Client }

// Open starts a stream.
func (r watchRoom) Open(owner *WatchOwner) (WatchStream, error) { return r.OpenWith(owner, nil) }

// OpenWith starts a stream whose watches need permission.
func (r watchRoom) OpenWith(owner *WatchOwner, access watchactor.Access) (WatchStream, error) {
	s, err := r.Client.OpenWith(owner, access)
	if err != nil {
		return nil, err
	}
	return watchStreamRoom{s}, nil
}

// watchStreamRoom takes all but Next and NextWith from the stream as it is.
type watchStreamRoom struct{ *watchactor.Stream }

// Next waits for the next frame.
func (r watchStreamRoom) Next(ctx context.Context) (WatchFrame, error) {
	return watchFrame(r.Stream.Next(ctx))
}

// NextWith is Next under a memory budget.
func (r watchStreamRoom) NextWith(ctx context.Context, credit watchactor.Credit) (WatchFrame, error) {
	return watchFrame(r.Stream.NextWith(ctx, credit))
}

func watchFrame(f watchactor.Frame, err error) (WatchFrame, error) {
	return WatchFrame{WatchID: f.WatchID, Revision: f.HeaderRevision, Created: f.Created, Canceled: f.Canceled,
		CompactRevision: f.CompactRevision, CancelReason: f.CancelReason, Fragment: f.Fragment, Events: f.Events,
		Pinned: f.Pinned, Boundaries: f.Boundaries}, err
}
