package gogo

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

func TestUnmarshalStored_ReadsWhatEitherDecoderAccepts(t *testing.T) {
	for name, test := range map[string]struct{ data, want string }{
		"Latin-1, from etcd 3.5":           {"\x0a\x04jos\xe9", "jos\xe9"},
		"field 2^29, from etcd 3.5":        {"\x0a\x01a\x80\x80\x80\x80\x10\x01", "a"},
		"wrong wire type, from troupe 0.4": {"\x0a\x01a\x08\x01", "a"},
	} {
		var got pb.AuthUserGetRequest
		if err := UnmarshalStored([]byte(test.data), &got); err != nil || got.Name != test.want {
			t.Errorf("%s: %q, %v", name, got.Name, err)
		}
	}
	for _, damaged := range []string{"\x0a\x05a", "\x00\x00", "\x0a\x01\xe9\x08\x01", "\x13", "\xff"} {
		if UnmarshalStored([]byte(damaged), &pb.AuthUserGetRequest{}) == nil {
			t.Errorf("%x was accepted", damaged)
		}
	}
}

func TestUnmarshalStored_DoesNotLimitNesting(t *testing.T) {
	const levels = 6000
	txn := &pb.TxnRequest{}
	for range levels {
		txn = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}}}
	}
	data, err := proto.Marshal(txn)
	if err != nil {
		t.Fatal(err)
	}
	var got pb.TxnRequest
	if err := UnmarshalStored(data, &got); err != nil || !proto.Equal(&got, txn) {
		t.Errorf("the transaction differs: %v", err)
	}
}
