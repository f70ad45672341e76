package node

import (
	"context"
	"errors"
	"net/http"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/cmd/node/autobootstrap"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/peers"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/raftactor/transport/peerapi"
	"troupe/storeactor"
)

// peerHandler returns the handler for all HTTP paths of the peer port except those of the raft transport.
func (t *Troupe) peerHandler() http.Handler {
	api := peerapi.NewHandler(t.Meta.Cluster, localMember{t})
	api = peerapi.WithTimes(api, t.Meta.Cluster, t.Compare.Run(), t.Care.RevisionTimes)
	if t.cfg.InitialClusterState != config.StateAuto {
		return api
	}
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.Handle(autobootstrap.Path, autobootstrap.Handler(t.Member.Respond))
	return mux
}

// localMember implements peerapi.Member.
type localMember struct{ t *Troupe }

// Membership returns the membership that the store has applied. If the database is corrupt or unreadable, the store
// publishes no further changes, so Membership returns raft's membership instead.
func (m localMember) Membership() *proto.Membership {
	if m.t.Store.Damage() != nil {
		return m.t.Raft.Members()
	}
	return m.t.Membership()
}

func (m localMember) DescribeData(ctx context.Context, q peerapi.DataQuestion) (peerapi.DataResponse, error) {
	return m.t.Compare.Describe(ctx, q)
}

func (m localMember) Versions() peerapi.Versions {
	v := peerapi.Versions{Server: CompatibleVersion, Storage: m.t.Store.StorageVersion(), Troupe: Version}
	if members := m.Membership(); members != nil {
		v.Cluster = members.ClusterVersion
	}
	return v
}

// Linearize waits for a read index, and then also until this member has applied its commit index. The second wait is
// for a cluster's only voter. Its read index is just its applied index, and a learner may already have applied more.
func (m localMember) Linearize(ctx context.Context) error {
	if err := m.t.Serving.Linearize(ctx, func() {}); err != nil {
		return err
	}
	return m.waitApplied(ctx, m.t.Raft.Status().Commit)
}

func (m localMember) Promote(ctx context.Context, id proto.MemberID) (*proto.Membership, error) {
	if !m.t.Raft.Status().IsLeader() {
		return nil, raftactor.ErrNotLeader
	}
	if err := m.waitApplied(ctx, m.t.Raft.Status().Commit); err != nil {
		return nil, err
	}
	if err := m.t.requireRoot(ctx, peerapi.Token(ctx)); err != nil {
		return nil, err
	}
	return m.t.promote(ctx, id)
}

// Renew renews a lease on the leader. It reports a successful renewal only after the entries that were committed before
// the call are applied, because another member may already have acknowledged a revocation of the lease among those
// entries. Renew extends the lease before it waits, so that a slow apply does not let the lease expire.
func (m localMember) Renew(ctx context.Context, id proto.LeaseID) (int64, error) {
	committed := m.t.Raft.Status().Commit
	if m.t.Store.State().Applied < committed {
		ttl, err := m.t.Leases.Renew(ctx, id)
		if err != nil || ttl == 0 {
			return 0, err
		}
		if state := m.t.Store.State(); state.Applied >= committed {
			lease, _ := state.Lease(id) // read the TTL, because renewing again could take a second round trip
			return min(ttl, lease.TTL), nil
		}
		if err := m.waitApplied(ctx, committed); err != nil {
			return 0, err
		}
	}
	return m.t.Leases.Renew(ctx, id)
}

func (m localMember) TimeToLive(ctx context.Context, id proto.LeaseID, keys bool) (lease peerapi.Lease, err error) {
	if err := m.waitApplied(ctx, m.t.Raft.Status().Commit); err != nil {
		return lease, err
	}
	lease.Remaining, lease.Granted, lease.Found, err = m.t.Leases.Remaining(ctx, id)
	if lease.Found && keys {
		lease.Keys = m.t.Store.State().LeaseKeys(id)
	}
	return lease, err
}

// waitApplied waits until the entry at index is applied, for up to the full request timeout. A shorter limit with
// retries would not work: each retry waits for a newer index, so every attempt would fail on a leader that stays one
// slow disk sync behind.
func (m localMember) waitApplied(ctx context.Context, index proto.Index) error {
	ctx, cancel := context.WithTimeoutCause(ctx, config.RequestTimeout(&m.t.cfg), raftactor.ErrTimeout)
	defer cancel()
	return m.t.waitApplied(ctx, index)
}

// HashKV returns etcd's errors for a compacted or future revision, which etcd members recognize by their text.
func (m localMember) HashKV(ctx context.Context, revision proto.Revision) (peerapi.Hash, error) {
	h, err := m.t.Store.HashKV(ctx, revision)
	switch {
	case errors.Is(err, storeactor.ErrCompacted):
		err = rpctypes.ErrCompacted
	case errors.Is(err, storeactor.ErrFutureRevision):
		err = rpctypes.ErrFutureRev
	}
	return peerHash(h), err
}

func peerHash(h storeactor.HashResult) peerapi.Hash {
	return peerapi.Hash{Sum: h.Hash, Revision: h.HashRevision, Compacted: h.CompactRevision, Current: h.Revision}
}

// peerApplied is member.Config.PeerApplied: it reports whether another voter has applied index, and does not report
// that it cannot keep up with the cluster (Status.Behind). An etcd member does not report its applied index, so any
// response from an etcd member counts as a yes.
func (t *Troupe) peerApplied(ctx context.Context, index proto.Index) bool {
	return peers.AnyOtherVoter(ctx, t.Membership(), t.Meta.Member, t.cfg.Election,
		func(ctx context.Context, id proto.MemberID, url string) bool {
			s, err := t.peers.Status(ctx, url, t.Meta.Cluster, id)
			return err == nil && (s.ID == 0 || s.Applied >= index && !s.Behind)
		})
}
