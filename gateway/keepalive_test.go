package gateway

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"troupe/gateway/serving"
	"troupe/proto"
)

// clientv3 gives up a lease that requires a leader at the first "no leader".
func TestKeepAlive_SaysNoLeaderOnlyWhenEtcdWouldEndTheStream(t *testing.T) {
	var state *serving.State
	e := newEdge(t, func(c *Config) {
		state = serving.New(serving.Config{Raft: c.Raft, ElectionTimeout: time.Second, RequestTimeout: time.Minute})
		c.Serving = state
	})
	e.room.set(func() { e.room.status.Leader = 0 })
	for lost, want := range map[bool]string{false: "there is no connection available", true: "etcdserver: no leader"} {
		ctx, cancel := context.WithCancel(asClientv3(clientv3.WithRequireLeader(within(t))))
		state.Publish(serving.Readiness{Ready: true, QuorumLost: true, LeaderLost: lost})
		stream, err := pb.NewLeaseClient(e.conn).LeaseKeepAlive(ctx)
		if err == nil {
			_, err = stream.Recv()
		}
		wantStatus(t, err, codes.Unavailable, want)
		cancel()
	}
}

// undialableLeader answers no renewal that has a deadline, and stands for a leader that a patient caller reaches.
type undialableLeader struct{ Leases }

func (undialableLeader) Renew(ctx context.Context, _ proto.LeaseID) (int64, error) {
	if _, limited := ctx.Deadline(); !limited {
		return 10, nil
	}
	<-ctx.Done()
	return 0, context.Cause(ctx)
}

func TestKeepAlive_AFollowerThatCannotDialTheLeaderSendsOnlyClientv3Elsewhere(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) {
		c.Leases, c.CannotDialLeader = undialableLeader{c.Leases}, func() bool { return true }
	})
	renew := func(ctx context.Context) error {
		stream, err := pb.NewLeaseClient(e.conn).LeaseKeepAlive(ctx)
		if err != nil {
			return err
		}
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}) // Recv reports why a stream has ended
		_, err = stream.Recv()
		return err
	}
	if err := renew(t.Context()); err != nil {
		t.Errorf("another client: %v", err)
	}
	err := renew(metadata.AppendToOutgoingContext(t.Context(), "client-api-version", "3.7"))
	wantStatus(t, err, codes.Unavailable, "there is no connection available")
}
