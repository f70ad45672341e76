package gateway

import (
	"context"
	"iter"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
	"troupe/storeactor"
	"troupe/watchactor"
)

// AdaptStore is a storeactor.Client as a Store.
func AdaptStore(c *storeactor.Client) Store { return storeAdapter{c} }

// storeAdapter takes Range, Txn and WaitApplied from the client as they are.
type storeAdapter struct{ *storeactor.Client }

// State summarises the published state.
func (r storeAdapter) State() State {
	s := r.Client.State()
	out := State{Applied: s.Applied, Revision: s.Revision, Compacted: s.Compacted, Membership: s.Membership,
		AuthEnabled: s.AuthEnabled}
	out.Sizes = Sizes{Total: s.Sizes.Total, InUse: s.Sizes.InUse, Projected: s.Sizes.Projected(s.Unwritten)}
	for _, a := range s.Alarms {
		out.Alarms = append(out.Alarms, &pb.AlarmMember{MemberID: uint64(a.Member), Alarm: a.Type})
	}
	return out
}

// AppliedTerm implements upstream.Store.
func (r storeAdapter) AppliedTerm() proto.Term { return r.Client.State().Term }

// Compacting implements upstream.Store.
func (r storeAdapter) Compacting() <-chan struct{} { return r.Client.State().Compacting() }

// LeaseCount implements upstream.Store.
func (r storeAdapter) LeaseCount() int { return r.Client.State().LeaseCount() }

// LeaseKeys lists the keys attached to a lease.
func (r storeAdapter) LeaseKeys(id proto.LeaseID) [][]byte { return r.Client.State().LeaseKeys(id) }

// AttachedKeys implements proto.LeaseKeys without copying the list.
func (r storeAdapter) AttachedKeys(id proto.LeaseID, from []byte) iter.Seq[[]byte] {
	return r.Client.State().AttachedKeys(id, from)
}

// HashKV hashes the history up to a revision.
func (r storeAdapter) HashKV(ctx context.Context, revision proto.Revision) (HashKV, error) {
	h, err := r.Client.HashKV(ctx, revision)
	return HashKV{Hash: h.Hash, Revision: h.HashRevision, Compacted: h.CompactRevision, Current: h.Revision}, err
}

// Hash hashes everything in the file.
func (r storeAdapter) Hash(ctx context.Context) (HashKV, error) {
	h, err := r.Client.Hash(ctx)
	return HashKV{Hash: h.Hash, Current: h.Revision}, err
}

// Snapshot gives a copy of the file. Defragment and FileStatus are the client's as they are.
func (r storeAdapter) Snapshot(ctx context.Context) (Snapshot, error) {
	copied, err := r.Client.DownloadSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return copied, nil
}

// AdaptWatch is a watchactor.Client as a Watch.
func AdaptWatch(c *watchactor.Client) Watch { return watchAdapter{c} }

// watchAdapter takes Inspect and Full from the client as they are.
type watchAdapter struct{ *watchactor.Client }

// Open starts a stream whose watches need permission.
func (r watchAdapter) Open(access watchactor.Access) (WatchStream, error) {
	s, err := r.Client.Open(access)
	if err != nil {
		return nil, err
	}
	return streamAdapter{s}, nil
}

// streamAdapter takes all but Next from the stream as it is.
type streamAdapter struct{ *watchactor.Stream }

// Next converts the frame.
func (r streamAdapter) Next(ctx context.Context, credit watchactor.Credit) (WatchFrame, error) {
	return watchFrame(r.Stream.Next(ctx, credit))
}

func watchFrame(f watchactor.Frame, err error) (WatchFrame, error) {
	return WatchFrame{WatchID: f.WatchID, Revision: f.HeaderRevision, Created: f.Created, Canceled: f.Canceled,
		CompactRevision: f.CompactRevision, CancelReason: f.CancelReason, Fragment: f.Fragment, Events: f.Events,
		Pinned: f.Pinned, Boundaries: f.Boundaries}, err
}
