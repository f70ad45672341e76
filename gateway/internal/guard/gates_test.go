package guard

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestKindOfTxn_IsAScanIfItMayTakeLong(t *testing.T) {
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}}
	all := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{RangeEnd: []byte("z")}}}
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Failure: []*pb.RequestOp{all}}}}
	for name, c := range map[string]struct {
		op    *pb.RequestOp
		times int
		want  readKind
	}{
		"nothing": {get, 0, keyRead}, "few keys": {get, fewGets, keyRead}, "many keys": {get, fewGets + 1, scanRead},
		"a range": {all, 1, scanRead}, "a nested range": {nested, 1, scanRead},
	} {
		var ops []*pb.RequestOp
		for range c.times {
			ops = append(ops, c.op)
		}
		if kindOfTxn(&pb.TxnRequest{Success: ops}) != c.want || kindOfTxn(&pb.TxnRequest{Failure: ops}) != c.want {
			t.Errorf("%s: not kind %d", name, c.want)
		}
	}
	if kindOfTxn(&pb.TxnRequest{Compare: []*pb.Compare{{RangeEnd: []byte("z")}}}) != scanRead {
		t.Error("a comparison of a range is no scan")
	}
}

func TestWeigh_ExemptsOperatorsAndLogins(t *testing.T) {
	for want, requests := range map[bool][]*pb.InternalRaftRequest{
		true: {{Put: &pb.PutRequest{}}, {Txn: &pb.TxnRequest{}}, {DeleteRange: &pb.DeleteRangeRequest{}},
			{LeaseGrant: &pb.LeaseGrantRequest{}}, {LeaseRevoke: &pb.LeaseRevokeRequest{}}},
		false: {{Compaction: &pb.CompactionRequest{}}, {Alarm: &pb.AlarmRequest{}},
			{AuthUserAdd: &pb.AuthUserAddRequest{}}, {Authenticate: &pb.InternalAuthenticateRequest{}}},
	} {
		for _, r := range requests {
			if _, _, gated := weigh(r); gated != want {
				t.Errorf("%v is gated: %t", r, gated)
			}
		}
	}
}
