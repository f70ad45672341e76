//go:build compat

package replication

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/integration/clustertest"
	"troupe/integration/harness"
)

// etcd-io/etcd#18667: a transaction that fails for its client fails on every member.
func TestAFailedTxnChangesNoMember(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Options{Kinds: []harness.Kind{harness.Troupe, harness.Troupe, harness.Etcd}})
	first := put(t, c.Members[0].API, "k", "1")
	compact(t, c.Members[0], put(t, c.Members[0].API, "k", "2"))
	put(t, c.Members[0].API, "k", "3")
	before := c.Converge(t)
	for _, m := range c.Members {
		clustertest.Retry(t, "txn", func(ctx context.Context) error {
			_, err := m.API.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{
				{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("other")}}},
				{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k"), Revision: first}}},
			}})
			if err == nil {
				t.Fatalf("%s read a compacted revision", m)
			}
			if isCompacted(err) {
				return nil
			}
			return err
		})
	}
	if after := c.Converge(t); after != before {
		t.Errorf("the hash was %v and is %v", before, after)
	}
}
