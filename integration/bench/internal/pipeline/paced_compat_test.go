//go:build compat

package pipeline

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// stallingRanges answers no Range until release is closed.
type stallingRanges struct {
	Floor
	release <-chan struct{}
}

func (s stallingRanges) Range(ctx context.Context, _ *pb.RangeRequest) (*pb.RangeResponse, error) {
	if _, ok := ctx.Deadline(); !ok {
		return nil, errors.New("no deadline")
	}
	<-s.release
	return floorRange, nil
}

type outcomes chan error

func (outcomes) Message([]byte) error { return nil }

func (o outcomes) End(err error) { o <- err }

func TestPaced_EndsEveryCall(t *testing.T) {
	const limit, puts = time.Second, 100
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.StaticConnWindowSize(initialWindow))
	pb.RegisterKVServer(server, stallingRanges{release: t.Context().Done()})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn, err := DialPaced(t.Context(), listener.Addr().String(), limit)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ended := make(outcomes, puts)

	begin := time.Now()
	conn.Call(pb.KV_Range_FullMethodName, &pb.RangeRequest{}, ended)
	for len(ended) == 0 {
		conn.Flush()
		time.Sleep(time.Millisecond)
	}
	if err := <-ended; err == nil || time.Since(begin) < limit {
		t.Errorf("a stalled call ended after %v: %v", time.Since(begin), err)
	}

	for range puts {
		conn.Call(pb.KV_Put_FullMethodName, &pb.PutRequest{Value: make([]byte, 10_000)}, ended)
	}
	conn.Flush()
	for range puts {
		if err := <-ended; err != nil {
			t.Fatalf("puts beyond the window: %v", err)
		}
	}

	conn.Call(pb.KV_Range_FullMethodName, &pb.RangeRequest{}, ended)
	server.Stop()
	if err := <-ended; err == nil {
		t.Error("a call succeeded on a lost connection")
	}
}
