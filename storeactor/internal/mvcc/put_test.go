package mvcc

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// The index and the events outlive a request, so they must not refer to its memory. The test overwrites each key after
// its put. The index refers to an entry's own key only once the entry has outgrown its packed form.
func TestPut_KeepsNoReferenceToTheRequestsKey(t *testing.T) {
	const key = "key"
	for name, wrap := range map[string]func(*pb.PutRequest) *pb.InternalRaftRequest{
		"alone": func(put *pb.PutRequest) *pb.InternalRaftRequest { return &pb.InternalRaftRequest{Put: put} },
		"in a transaction": func(put *pb.PutRequest) *pb.InternalRaftRequest {
			op := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
			return &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{op}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			putAndOverwrite := func() {
				put := &pb.PutRequest{Key: []byte(key), Value: []byte("value")}
				r.must(wrap(put))
				clear(put.Key)
				if got := r.events[len(r.events)-1].Key; string(got) != key {
					t.Errorf("event %d has the key %q", len(r.events), got)
				}
				if got := r.m.tree.Get([]byte(key)).key; string(got) != key {
					t.Errorf("after event %d the index has the key %q", len(r.events), got)
				}
			}
			for range packedVersionsMax + 2 {
				putAndOverwrite()
			}
			r.delete(key)
			putAndOverwrite()
		})
	}
}
