//go:build slow

package membership

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

func TestUpdatePeerURL(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := start(t, 3)
	moved := c.Members[0]
	movePeerURL(t, c, moved)
	// Raft messages can use connections that the moved member opened. A forwarded lease call must dial the new URL.
	c.MoveLeader(t, moved)
	for _, m := range c.Others(moved) {
		clustertest.Retry(t, "lease call on "+m.String(), func(ctx context.Context) error {
			lease, err := m.API.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 600})
			if err == nil {
				_, err = m.API.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: lease.ID})
			}
			return err
		})
	}
	wantHealthy(t, c)
}

// etcd-io/etcd#21694.
func TestUpdateKeepsALearnerALearner(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	c := start(t, 1, noStrictCheck)
	voter, learner := c.Members[0], c.AddLearner(t, harness.Troupe)
	second := &pb.MemberAddRequest{PeerURLs: []string{c.NewMember(t, harness.Troupe).PeerURL}, IsLearner: true}
	check := func() {
		t.Helper()
		if !listMembers(t, voter)[learner.ID].GetIsLearner() || !learner.Status(t).IsLearner {
			t.Fatal("the learner is reported as a voter")
		}
		_, err := voter.API.MemberAdd(callContext(t), second)
		wantError(t, err, rpctypes.ErrGRPCTooManyLearners)
	}
	movePeerURL(t, c, learner)
	check()
	voter.Terminate(t)
	voter.Start(t)
	check()
	c.Promote(t, learner)
	wantHealthy(t, c)
}
