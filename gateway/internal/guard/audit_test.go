package guard

import (
	"bytes"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/authactor"
	"troupe/authactor/audit"
)

func TestGuard_AuditsTheBranchesThatRan(t *testing.T) {
	put := func(key string) *pb.RequestOp { return putOp([]byte(key)) }
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{
		Success: []*pb.RequestOp{put("inner then")}, Failure: []*pb.RequestOp{put("inner else")}}}}
	request := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{}}, nested, put("then")},
		Failure: []*pb.RequestOp{put("else")}}
	header := &pb.ResponseHeader{Revision: 5}
	done := &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{Header: header}}}
	response, err := protobuf.Marshal(&pb.TxnResponse{Succeeded: true, Responses: []*pb.ResponseOp{
		{Response: &pb.ResponseOp_ResponseRange{ResponseRange: &pb.RangeResponse{Header: header, Count: 3}}},
		{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: &pb.TxnResponse{Header: header,
			Responses: []*pb.ResponseOp{done}}}},
		done,
	}})
	if err != nil {
		t.Fatal(err)
	}
	var keys []string
	for _, target := range executedWrites(nil, request, bytes.NewReader(response)) {
		keys = append(keys, string(target.Key))
	}
	if want := []string{"inner else", "then"}; !slices.Equal(keys, want) {
		t.Errorf("got %q, want %q", keys, want)
	}
}

func putOp(key []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key}}}
}

func TestAudit_MarksWhatNeedsNoPermission(t *testing.T) {
	r := newRig(t)
	r.addUser("idle")
	for _, c := range []struct {
		record audit.Record
		err    error
		want   bool
	}{
		{audit.Record{Kind: audit.Denial, User: "owner", Operation: "Put"}, authactor.ErrPermissionDenied, true},
		{audit.Record{Kind: audit.Login, User: "root"}, authactor.ErrAuthFailed, true},
		{audit.Record{Kind: audit.Login, User: "idle"}, nil, true},
		{audit.Record{Kind: audit.Write, User: "idle", Operation: "LeaseGrant"}, nil, true},
		{audit.Record{Kind: audit.Login, User: "reader"}, nil, false},
		{audit.Record{Kind: audit.Write, User: "owner", Operation: "LeaseRevoke"}, nil, false},
		{audit.Record{Kind: audit.Write, User: "root", Operation: "Txn"}, nil, false},
		{audit.Record{Kind: audit.Write, Operation: "Withdraw"}, nil, false},
	} {
		if got := r.needsNoPermission(c.record, c.err); got != c.want {
			t.Errorf("%+v: got %t", c.record, got)
		}
	}
	_ = r.RequireRoot(t.Context(), "Downgrade")
	if len(r.denials) != 1 || !r.denials[0].Unprivileged {
		t.Errorf("the denials are %+v", r.denials)
	}
}
