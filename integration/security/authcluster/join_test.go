//go:build compat

package authcluster

import (
	"context"
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A new member must load the permissions from its snapshot (etcd-io/etcd#14571), and a follower must forward the
// caller's token with a promotion (etcd-io/etcd#20757).
func (c cluster) testJoin(t *testing.T) {
	c.AdvanceLog(t, 320)
	for _, round := range []struct {
		leader, follower *clustertest.Member
		joiner           harness.Kind
	}{
		{c.etcd, c.troupe, harness.Troupe},
		{c.troupe, c.etcd, harness.Etcd},
		{c.troupe, c.troupe2, harness.Troupe},
	} {
		t.Logf("leader %s, follower %s, joiner %s", round.leader, round.follower, round.joiner)
		c.MoveLeader(t, round.leader)
		m := c.AddLearner(t, round.joiner)
		m.WaitSnapshots(t, 1)
		// The leader must know root's token too, and a restart has made it forget the earlier ones.
		token, root := login(t, round.follower, "alice"), login(t, round.follower, "root")
		c.Converge(t)
		promote := func(ctx context.Context, api clustertest.API) error {
			_, err := api.MemberPromote(ctx, &pb.MemberPromoteRequest{ID: m.ID})
			return err
		}
		expect(t, round.follower, token, rpctypes.ErrGRPCPermissionDenied, promote)
		expect(t, round.follower, "", rpctypes.ErrGRPCUserEmpty, promote)
		clustertest.Retry(t, "promote through "+round.follower.String(), func(ctx context.Context) error {
			err := promote(clustertest.WithToken(ctx, root), round.follower.API)
			if !errors.Is(err, rpctypes.ErrGRPCMemberNotLearner) {
				return err
			}
			return nil // an earlier attempt succeeded without an answer
		})
		c.Converge(t)
		// No user or role has changed since the snapshot, so nothing else can have loaded the permissions.
		expectEnforced(t, m, "alice", token)
		expectEnforced(t, m, "alice", login(t, m, "alice"))
		c.expectEqual(t)
		m.Kill(t)
		c.Remove(t, m)
	}
}
