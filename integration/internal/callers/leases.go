package callers

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// SessionTTL is the time to live of the callers' leases. It outlasts a failover, but not every fault.
const SessionTTL = 3 * time.Second

// grant returns a new lease, or 0.
func (c *caller) grant(ctx context.Context, ttl time.Duration) int64 {
	granted := new(pb.LeaseGrantResponse)
	c.insist(ctx, pb.Lease_LeaseGrant_FullMethodName, &pb.LeaseGrantRequest{TTL: int64(ttl.Seconds())}, granted)
	return granted.ID
}

func (c *caller) revoke(ctx context.Context, lease int64) {
	c.insist(ctx, pb.Lease_LeaseRevoke_FullMethodName, &pb.LeaseRevokeRequest{ID: lease}, new(pb.LeaseRevokeResponse))
}

// renew keeps a lease alive until the context ends, or it hears that the lease has ended.
func (c *caller) renew(ctx context.Context, lease int64) {
	for c.pause(ctx, SessionTTL/3) {
		attempt, cancel := context.WithTimeout(ctx, shortDeadline)
		renewed := new(pb.LeaseKeepAliveResponse)
		stream, err := c.open(attempt, pb.Lease_LeaseKeepAlive_FullMethodName, &pb.LeaseKeepAliveRequest{ID: lease})
		if err == nil {
			err = stream.RecvMsg(renewed)
		}
		cancel()
		if err != nil {
			c.move()
		} else if renewed.TTL <= 0 {
			return
		}
	}
}

// registerAndDie puts a key under a new lease, renews that for a while, and then stops for good.
func (c *caller) registerAndDie(ctx context.Context) {
	lease := c.grant(ctx, SessionTTL)
	put := &pb.PutRequest{Key: c.key(fmt.Sprintf("registered/%x", lease)), Value: c.newValue(), Lease: lease}
	if lease == 0 || !c.insist(ctx, pb.KV_Put_FullMethodName, put, new(pb.PutResponse)) {
		return
	}
	life, die := context.WithTimeout(ctx, c.upTo(SessionTTL))
	defer die()
	c.renew(life, lease)
	c.insist(ctx, pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveRequest{ID: lease},
		new(pb.LeaseTimeToLiveResponse))
}
