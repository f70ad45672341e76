package gateway

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestInput_AUnaryCallTakesItsFirstMessage(t *testing.T) {
	e := newReadyEdge(t, nil)
	for messages, want := range []codes.Code{codes.Internal, codes.OK, codes.OK} {
		call, err := e.conn.NewStream(within(t), &grpc.StreamDesc{ClientStreams: true}, "/etcdserverpb.KV/Put")
		if err != nil {
			t.Fatal(err)
		}
		for range messages {
			_ = call.SendMsg(&pb.PutRequest{Key: []byte("k"), Value: make([]byte, 100<<10)})
		}
		if messages == 0 { // the others are answered without it
			_ = call.CloseSend()
		}
		err = call.RecvMsg(new(pb.PutResponse))
		if status.Code(err) != want {
			t.Errorf("%d messages: %v", messages, err)
		}
	}
	eventually(t, "the memory is free", func() bool { return queuedBytes(e)+gateShown(e, "request_bytes") == 0 })
}
