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

// peerHandler serves the paths of the peer port that are not raft's.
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

// Membership is raft's if the database is lost, because the store then publishes no change.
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

// Linearize also waits for the commit index: the read index of a sole voter is its applied index, which a learner may
// have passed.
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

// Renew answers only when the committed entries are applied, because the caller may have acknowledged a revocation
// among them. It extends the lease before it waits, so that a slow apply does not let the lease expire.
func (m localMember) Renew(ctx context.Context, id proto.LeaseID) (int64, error) {
	committed := m.t.Raft.Status().Commit
	if m.t.Store.State().Applied < committed {
		ttl, err := m.t.Leases.Renew(ctx, id)
		if err != nil || ttl == 0 {
			return 0, err
		}
		if state := m.t.Store.State(); state.Applied >= committed {
			lease, _ := state.Lease(id) // renewing again could take a second round trip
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

// waitApplied waits as long as any request. With a shorter limit, a leader that lags by a slow sync would fail every
// attempt, because each waits for a newer index.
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

// peerApplied is member.Config.PeerApplied. An etcd member does not say how far it is, and counts if it answers.
func (t *Troupe) peerApplied(ctx context.Context, index proto.Index) bool {
	return peers.AnyOtherVoter(ctx, t.Membership(), t.Meta.Member, t.cfg.Election,
		func(ctx context.Context, id proto.MemberID, url string) bool {
			s, err := t.peers.Status(ctx, url, t.Meta.Cluster, id)
			return err == nil && (s.ID == 0 || s.Applied >= index && !s.Behind)
		})
}
