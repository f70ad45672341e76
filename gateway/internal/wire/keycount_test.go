package wire

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/proto"
)

func TestKeyCount_ReadsASmallResponseWhereverItIsCut(t *testing.T) {
	body, err := protobuf.Marshal(&pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: []byte("key")}}, Count: 300})
	if err != nil {
		t.Fatal(err)
	}
	for cut := range body {
		out := &Response{Body: proto.Body{Pieces: [][]byte{body[:cut], body[cut:]}}}
		if got := KeyCount(&pb.RangeRequest{}, out); got != 300 {
			t.Errorf("cut at %d: %d keys", cut, got)
		}
	}
}
