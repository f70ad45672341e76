package gateway

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/rpcerr"
)

func TestGoAway_ServesALateRequestAndEndsWatches(t *testing.T) {
	e := newReadyEdge(t, nil)
	ctx := within(t)
	put, err := e.conn.NewStream(ctx, &grpc.StreamDesc{}, "/etcdserverpb.KV/Put")
	if err != nil {
		t.Fatal(err)
	}
	watch, err := pb.NewWatchClient(e.conn).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	e.watched(t)
	gone := make(chan error, 1)
	go func() {
		e.GoAway(ctx)
		gone <- ctx.Err()
	}()
	_, err = watch.Recv()
	wantStatus(t, err, codes.Unavailable, "etcdserver: server stopped")
	eventually(t, "the client sees GOAWAY", func() bool { return e.conn.GetState() != connectivity.Ready })
	if err := put.SendMsg(&pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	if err := put.RecvMsg(new(pb.PutResponse)); err != nil {
		t.Error(err)
	}
	if err := receive(t, gone); err != nil {
		t.Errorf("GoAway outlasted its clients: %v", err)
	}
}

func TestGoAway_SendsALoginOfClientv3Elsewhere(t *testing.T) {
	e := newReadyEdge(t, nil)
	plain := within(t)
	following := metadata.AppendToOutgoingContext(plain, rpctypes.MetadataClientAPIVersionKey, "3.7")
	redirected := func(ctx context.Context) bool {
		_, err := pb.NewAuthClient(e.conn).Authenticate(ctx, &pb.AuthenticateRequest{})
		return errors.Is(err, rpcerr.Status(rpcerr.ErrTryElsewhere))
	}
	e.SetStopping()
	if redirected(following) {
		t.Error("refused during the handover, when the client may have nowhere else to go")
	}
	e.state.EndStreams()
	if !redirected(following) {
		t.Error("answered after the streams had ended")
	}
	if redirected(plain) {
		t.Error("refused a client that would not try again")
	}
}

func TestHoldConnections_EndsWhenReadyOrLeaderless(t *testing.T) {
	for want, release := range map[healthpb.HealthCheckResponse_ServingStatus]func(*edge){
		healthpb.HealthCheckResponse_SERVING:     func(e *edge) { e.ready() },
		healthpb.HealthCheckResponse_NOT_SERVING: func(e *edge) { e.room.set(func() { e.room.status.Leader = 0 }) },
	} {
		e := newEdge(t, func(c *Config) { c.HoldConnections, c.ElectionTimeout = true, 20*time.Millisecond })
		client := healthpb.NewHealthClient(e.conn)
		short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		_, err := client.Check(short, &healthpb.HealthCheckRequest{})
		cancel()
		if status.Code(err) != codes.DeadlineExceeded || e.conn.GetState() == connectivity.Ready {
			t.Fatalf("while catching up: %v, %v", e.conn.GetState(), err)
		}
		release(e)
		eventually(t, want.String(), func() bool {
			r, _ := client.Check(within(t), &healthpb.HealthCheckRequest{})
			return r.GetStatus() == want
		})
	}
}
