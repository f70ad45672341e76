//go:build compat

package fieldreports

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"

	"troupe/integration/harness"
)

// etcd-io/etcd#22376: a key that was deleted and put again in the compacted revision keeps its value. etcd
// writes the revision here, and troupe starts on etcd's directory.
func TestCompaction_KeyPutAgainInTheCompactedRevisionSurvives(t *testing.T) {
	t.Parallel()
	harness.TroupeOnly(t, "etcd 3.7.3 loses the value")
	s := harness.Start(t, harness.Options{Kind: harness.Etcd})
	a := newAPI(t, s)
	a.put("cfg/a", "old")
	a.put("cfg/b", "kept")
	ops := []*pb.RequestOp{removeOp("cfg/a", "\x00"), putOp("cfg/a", "new")}
	r, err := a.kv.Txn(a.ctx, &pb.TxnRequest{Success: ops})
	if err != nil {
		t.Fatalf("etcd refused the transaction that this test is about: %v", err)
	}
	s.Terminate(t)
	s.UseKind(t, harness.Troupe)
	s.Start(t)
	for range 2 {
		a = newAPI(t, s)
		if value, ok := a.get("cfg/a", 0); !ok || value != "new" {
			t.Fatalf("before the compaction: %q, %v", value, ok)
		}
		request := &pb.CompactionRequest{Revision: r.Header.Revision, Physical: true}
		if _, err := a.kv.Compact(a.ctx, request); err != nil {
			a.wantCode("second compaction", err, codes.OutOfRange,
				"etcdserver: mvcc: required revision has been compacted")
		}
		for _, revision := range []int64{0, r.Header.Revision} {
			if value, ok := a.get("cfg/a", revision); !ok || value != "new" {
				t.Errorf("after the compaction, at revision %d: %q, %v", revision, value, ok)
			}
		}
		s.Kill(t)
		s.Start(t)
	}
}
