package callers

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

const (
	// holdTime is the longest that an owner keeps a lock.
	holdTime = 200 * time.Millisecond
	// turnsMax is the most turns that a contender takes with one lease.
	turnsMax = 40
	// leaverTTL keeps the key of a waiter that was not withdrawn for long enough to be noticed.
	leaverTTL = time.Minute
)

// contend takes turns at a lock or an election under one lease. Then it revokes the lease, or dies with it.
func (c *caller) contend(ctx context.Context, turn func(context.Context, []byte, int64) bool, name string) {
	lease := c.grant(ctx, SessionTTL)
	if lease == 0 {
		return
	}
	session, end := context.WithCancel(ctx)
	defer end()
	renewer := c.fork()
	c.running.Go(func() { renewer.renew(session, lease) })
	if c.oneIn(8) {
		// It dies at any step.
		defer time.AfterFunc(c.upTo(SessionTTL), end).Stop()
	}
	for range 1 + c.random.IntN(turnsMax) {
		if !turn(session, c.key(name), lease) || !c.pause(session, holdTime) {
			break
		}
	}
	if session.Err() == nil {
		c.revoke(ctx, lease)
	}
}

// lockOnce takes a lock, writes under its protection, and releases it. It reports whether the session goes on.
func (c *caller) lockOnce(ctx context.Context, name []byte, lease int64) bool {
	request, locked := &proto.LockRequest{Name: name, Lease: lease}, new(proto.LockResponse)
	if !c.insist(ctx, methodLock, request, locked) {
		return false
	}
	if c.oneIn(4) {
		// An owner that asks again and leaves must keep the lock. The history has the result.
		_ = c.attempt(ctx, methodLock, request, new(proto.LockResponse))
	}
	c.pause(ctx, holdTime)
	c.insist(ctx, pb.KV_Txn_FullMethodName, &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: locked.Key, Target: pb.Compare_CREATE, Result: pb.Compare_GREATER,
			TargetUnion: &pb.Compare_CreateRevision{}}},
		Success: []*pb.RequestOp{putOp([]byte(string(name)+"-protects"), c.newValue())},
	}, new(pb.TxnResponse))
	return c.insist(ctx, methodUnlock, &proto.UnlockRequest{Key: locked.Key}, new(proto.UnlockResponse))
}

// lockWithoutCancelling is a client that leaves a call open when it stops waiting for it, as jetcd does. It asks three
// times, unlocks when it has had the lock or gives up, and keeps its lease for a while.
func (c *caller) lockWithoutCancelling(ctx context.Context) {
	request := &proto.LockRequest{Name: c.key("repeated"), Lease: c.grant(ctx, SessionTTL)}
	if request.Lease == 0 {
		return
	}
	open, end := context.WithTimeout(ctx, longDeadline)
	defer end()
	for range 2 {
		conn := c.conn()
		c.running.Go(func() { _ = conn.Invoke(open, methodLock, request, new(proto.LockResponse)) }) // in the history
		c.pause(ctx, cancelAfter)
		c.move()
	}
	if !c.oneIn(4) {
		_ = c.conn().Invoke(open, methodLock, request, new(proto.LockResponse)) // in the history
	}
	if c.oneIn(2) {
		c.pause(ctx, holdTime) // so that the others have to wait
	}
	unlock := &proto.UnlockRequest{Key: fmt.Appendf(nil, "%s/%x", request.Name, request.Lease)}
	c.insist(ctx, methodUnlock, unlock, new(proto.UnlockResponse))
	c.pause(ctx, holdTime)
	c.revoke(ctx, request.Lease)
}

// leadOnce wins an election, proclaims a value, and resigns. It reports whether the session goes on.
func (c *caller) leadOnce(ctx context.Context, name []byte, lease int64) bool {
	elected := new(proto.CampaignResponse)
	if !c.insist(ctx, methodCampaign, &proto.CampaignRequest{Name: name, Lease: lease, Value: c.newValue()}, elected) {
		return false
	}
	c.pause(ctx, holdTime)
	c.insist(ctx, methodProclaim, &proto.ProclaimRequest{Leader: elected.Leader, Value: c.newValue()},
		new(proto.ProclaimResponse))
	// The history has the result.
	_ = c.attempt(ctx, methodLeader, &proto.LeaderRequest{Name: name}, new(proto.LeaderResponse))
	return c.insist(ctx, methodResign, &proto.ResignRequest{Leader: elected.Leader}, new(proto.ResignResponse))
}

// leaveQueue asks for a lock that nobody releases, once or twice, and walks away while its lease lives.
func (c *caller) leaveQueue(ctx context.Context) {
	request := &proto.LockRequest{Name: c.key("held"), Lease: c.grant(ctx, leaverTTL)}
	for range 1 + c.random.IntN(2) {
		if request.Lease != 0 {
			_ = c.attempt(ctx, methodLock, request, new(proto.LockResponse)) // the history has the result
		}
	}
}

func (c *caller) observe(ctx context.Context) {
	c.move()
	c.follow(ctx, methodObserve, &proto.LeaderRequest{Name: c.key("election")}, new(proto.LeaderResponse))
}
