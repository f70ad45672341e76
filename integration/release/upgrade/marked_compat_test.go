//go:build compat

package upgrade

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// A follower repeats a write that was lost with its leader only if it has marked the proposal, and it marks only for a
// leader that has announced the rule. The marks are never stored, so only a mixed cluster shows that they still agree.
func TestMarkedProposals_AreRepeatedOnceAcrossVersions(t *testing.T) {
	t.Parallel()
	harness.RequireLastRelease(t)
	for _, kinds := range [][]harness.Kind{
		{harness.LastRelease, harness.Troupe, harness.Troupe},
		{harness.Troupe, harness.LastRelease, harness.LastRelease},
	} {
		t.Run("led by "+kinds[0].String(), func(t *testing.T) {
			t.Parallel()
			c := clustertest.Start(t, clustertest.Options{Kinds: kinds, SoundFiles: true})
			leader, follower := c.Members[0], c.Members[1]
			c.MoveLeader(t, leader)
			clustertest.Retry(t, "a write through the follower", func(ctx context.Context) error {
				_, err := follower.API.Put(ctx, &pb.PutRequest{Key: []byte("before")})
				return err
			})

			key := []byte("lost with the leader")
			leader.Freeze(t)
			_, err := follower.API.Put(harness.Context(t, clustertest.Timeout), &pb.PutRequest{Key: key})
			leader.Thaw()
			must(t, err)

			c.Converge(t)
			clustertest.Retry(t, "read the key", func(ctx context.Context) error {
				r, err := leader.API.Range(ctx, &pb.RangeRequest{Key: key})
				if err == nil && (len(r.Kvs) != 1 || r.Kvs[0].Version != 1) {
					t.Fatalf("got %v, want one key that was written once", r.Kvs)
				}
				return err
			})
		})
	}
}
