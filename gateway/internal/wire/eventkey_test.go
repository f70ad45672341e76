package wire

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

func TestEventKey_IsFoundInWholeAndSplicedEvents(t *testing.T) {
	keyOf := func(chunks ...[]byte) string {
		return string((&Response{Frame: new(upstream.WatchFrame), Body: proto.Body{Pieces: chunks}}).EventKey())
	}
	kv := &mvccpb.KeyValue{Key: []byte("/a/b"), Value: make([]byte, 300)}
	for _, kind := range []mvccpb.Event_EventType{mvccpb.Event_PUT, mvccpb.Event_DELETE} {
		b, err := protobuf.Marshal(&pb.WatchResponse{Events: []*mvccpb.Event{{Type: kind, Kv: kv}}})
		if err != nil {
			t.Fatal(err)
		}
		at := len(b) - protobuf.Size(kv)
		if whole, spliced := keyOf(b), keyOf(b[:at], b[at:]); whole != "/a/b" || spliced != whole {
			t.Errorf("%v: %q and %q", kind, whole, spliced)
		}
		for cut := range at + len(kv.Key) {
			if key := keyOf(b[:cut]); key != "" {
				t.Errorf("%q in %d bytes", key, cut)
			}
		}
	}
}
