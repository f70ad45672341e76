//go:build slow

package fieldreports

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"

	"troupe/integration/harness"
)

const duplicateKey = "etcdserver: duplicate key given in txn request"

// T23 (etcd-io/etcd#22445, #16380): a transaction may delete and put one key in the same spellings as on etcd.
func TestTxn_DeleteAndPutOfOneKey(t *testing.T) {
	t.Parallel()
	const refused, deleted = "old", ""
	put := putOp("cfg/a", "new")
	a := newAPI(t, harness.Start(t, harness.Options{}))
	for name, c := range map[string]struct {
		ops  []*pb.RequestOp
		want string
	}{
		"point":               {[]*pb.RequestOp{removeOp("cfg/a", ""), put}, refused},
		"prefix":              {[]*pb.RequestOp{removeOp("cfg/", "cfg0"), put}, refused},
		"two levels down":     {[]*pb.RequestOp{removeOp("a", "d"), nested(nested(put))}, refused},
		"siblings":            {[]*pb.RequestOp{nested(removeOp("cfg/a", "")), nested(put)}, refused},
		"siblings, put first": {[]*pb.RequestOp{nested(put), nested(removeOp("cfg/a", ""))}, deleted},
		"from key":            {[]*pb.RequestOp{removeOp("a", "\x00"), put}, "new"},
		"everything":          {[]*pb.RequestOp{removeOp("\x00", "\x00"), put}, "new"},
		"from key, put first": {[]*pb.RequestOp{put, removeOp("a", "\x00")}, deleted},
		"from key, nested":    {[]*pb.RequestOp{nested(removeOp("a", "\x00")), put}, "new"},
	} {
		a.put("cfg/a", "old")
		_, err := a.kv.Txn(a.ctx, &pb.TxnRequest{Success: c.ops})
		if c.want == refused {
			a.wantCode(name, err, codes.InvalidArgument, duplicateKey)
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if value, _ := a.get("cfg/a", 0); value != c.want {
			t.Errorf("%s: the value is %q, want %q", name, value, c.want)
		}
	}
}

// T23, the rest: what does not overlap stays legal.
func TestTxn_WhatDoesNotOverlapIsAccepted(t *testing.T) {
	t.Parallel()
	a := newAPI(t, harness.Start(t, harness.Options{}))
	a.put("a", "1")
	for name, r := range map[string]*pb.TxnRequest{
		"put in both branches": {Success: []*pb.RequestOp{putOp("a", "1")}, Failure: []*pb.RequestOp{putOp("a", "2")}},
		"put and delete in different branches": {
			Success: []*pb.RequestOp{putOp("a", "1")}, Failure: []*pb.RequestOp{removeOp("a", "\x00")},
		},
		"range that ends before the put": {Success: []*pb.RequestOp{removeOp("b", "c"), putOp("c", "1")}},
		"from-key range behind the put":  {Success: []*pb.RequestOp{removeOp("d", "\x00"), putOp("c", "1")}},
		"two overlapping deletions":      {Success: []*pb.RequestOp{removeOp("c", "\x00"), removeOp("c", "d")}},
	} {
		if _, err := a.kv.Txn(a.ctx, r); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// T23 (etcd-io/etcd#20020): two deletions of one key in one transaction make one event.
func TestTxn_TwoDeletionsOfOneKeyAreOneEvent(t *testing.T) {
	t.Parallel()
	a := newAPI(t, harness.Start(t, harness.Options{}))
	a.put("a", "1")
	r, err := a.kv.Txn(a.ctx, &pb.TxnRequest{Success: []*pb.RequestOp{removeOp("a", ""), removeOp("a", "\x00")}})
	if err != nil {
		t.Fatalf("txn: %v", err)
	}
	first, second := r.Responses[0].GetResponseDeleteRange(), r.Responses[1].GetResponseDeleteRange()
	if first.Deleted != 1 || second.Deleted != 0 {
		t.Errorf("deleted %d and %d, want 1 and 0", first.Deleted, second.Deleted)
	}
	last := a.put("b", "end")
	stream := a.watch(&pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: r.Header.Revision})
	events := 0
	for seen := int64(0); seen < last; {
		for _, e := range a.receive(stream).Events {
			if seen = e.Kv.ModRevision; seen == r.Header.Revision {
				events++
			}
		}
	}
	if events != 1 {
		t.Errorf("%d events of the transaction, want 1", events)
	}
}
