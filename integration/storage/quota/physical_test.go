//go:build slow

package quota

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"troupe/integration/harness"
)

// doctor's remedy for NOSPACE relies on this: it defragments a member only after that member's own deletions.
func TestCompact_ARepeatedPhysicalOneWaitsForTheDeletions(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	s := newSide(t, harness.Troupe, "--compaction-batch-limit=1", "--compaction-sleep-interval=50ms")
	kv, ctx := pb.NewKVClient(s.conn), harness.Context(t, 4*limit)
	for range 11 {
		if _, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: 12}); err != nil {
		t.Fatal(err)
	}
	_, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: 12, Physical: true})
	if !errors.Is(err, rpctypes.ErrGRPCCompacted) {
		t.Fatalf("the second compaction: %v", err)
	}
	const want = "\netcd_debugging_mvcc_db_compaction_keys_total 10\n"
	if _, metrics := s.fetch(t, "/metrics"); !strings.Contains(metrics, want) {
		t.Errorf("the deletions are not done: /metrics lacks %q", want)
	}
}
