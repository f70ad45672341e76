package node

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/cmd/node/internal/config"
	"troupe/cmd/node/internal/hashcheck"
	"troupe/cmd/node/member"
	"troupe/proto"
	"troupe/raftactor/transport/peerapi"
)

// hashBytesPerSecond is the lowest speed at which a peer is expected to hash its database. The timeout of a request for
// a peer's hash is computed from it.
const hashBytesPerSecond = 100 << 20

// hashChecks returns a periodic job for each hash comparison that the flags enable: the comparison of the members'
// current hashes, and the comparison of their hashes at compactions.
func (t *Troupe) hashChecks() (periodicJobs []member.PeriodicJob) {
	add := func(name string, every time.Duration, check func(context.Context) error) {
		run := func(ctx context.Context) {
			if err := check(ctx); err != nil && ctx.Err() == nil {
				t.log.Warn().Err(err).Msg("failed to compare the hashes of the members")
			}
		}
		// This job is never reported as stuck. It waits for the store's hash job, which reports its own progress.
		periodicJobs = append(periodicJobs, member.PeriodicJob{Name: name, Every: every, StuckAfter: actors.Never, Run: run})
	}
	if t.cfg.CorruptCheckTime > 0 {
		add("compare hashes", t.cfg.CorruptCheckTime, t.hashChecker().Periodic)
	}
	if t.cfg.CompactHashCheck {
		add("compare compactions", t.cfg.CompactHashCheckTime, t.hashChecker().Compactions)
	}
	return periodicJobs
}

func (t *Troupe) hashChecker() *hashcheck.Checker {
	return &hashcheck.Checker{Self: t.Meta.Member, Name: t.cfg.Name, Cluster: hashedCluster{localMember{t}},
		Log: t.log.With().Stringer("local-member-id", t.Meta.Member).Logger()}
}

// hashedCluster implements hashcheck.Cluster.
type hashedCluster struct{ localMember }

func (c hashedCluster) Peers() []proto.Member {
	m := c.Membership()
	if m == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.Members), func(m proto.Member) bool { return m.ID == c.t.Meta.Member })
}

func (c hashedCluster) PeerHashKV(ctx context.Context, peerURL string, revision proto.Revision) (peerapi.Hash, error) {
	hashing := time.Duration(c.t.Store.Sizes().InUse/hashBytesPerSecond) * time.Second
	ctx, cancel := context.WithTimeout(ctx, config.RequestTimeout(&c.t.cfg)+hashing)
	defer cancel()
	return c.t.peers.HashKV(ctx, peerURL, c.t.Meta.Cluster, revision)
}

func (c hashedCluster) CompactionHashes(ctx context.Context) ([]peerapi.Hash, error) {
	stored, err := c.t.Store.CompactionHashes(ctx)
	hashes := make([]peerapi.Hash, len(stored))
	for i, h := range stored {
		hashes[i] = peerHash(h)
	}
	return hashes, err
}

func (c hashedCluster) Revisions(ctx context.Context) (current, compacted proto.Revision, err error) {
	if err := c.Linearize(ctx); err != nil {
		return 0, 0, err
	}
	s := c.t.Store.State()
	return s.Revision, s.Compacted, nil
}

func (c hashedCluster) RaiseAlarm(ctx context.Context, id proto.MemberID) error {
	return c.t.own.commit(ctx, &pb.InternalRaftRequest{Alarm: &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE,
		MemberID: uint64(id), Alarm: pb.AlarmType_CORRUPT}})
}
