package gateway

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	"troupe/gateway/serving"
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
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(within(t)))
		state.Publish(serving.Readiness{Ready: true, QuorumLost: true, LeaderLost: lost})
		stream, err := pb.NewLeaseClient(e.conn).LeaseKeepAlive(ctx)
		if err == nil {
			_, err = stream.Recv()
		}
		wantStatus(t, err, codes.Unavailable, want)
		cancel()
	}
}
