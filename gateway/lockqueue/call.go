package lockqueue

import (
	"bytes"
	"errors"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"troupe/gateway/internal/rpcerr"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

// Call is one Lock or Campaign.
type Call struct {
	name, value []byte
	campaign    bool
	lease       int64
	// granted says that the lease was granted for this call.
	granted bool
	queue   queue

	// state takes the next result.
	state func(Result) Step
	place place
	// joined is the header of the join, and nil unless that has succeeded.
	joined *pb.ResponseHeader
	// found says that another call has created the key.
	found bool

	// failure is why the call fails, and nil until then.
	failure   error
	responded bool
	// failedCleanups counts the withdrawals and revocations that have failed.
	failedCleanups int
}

// place is what a call knows about its lease's key. It is empty before the join, and once the key is gone.
type place struct {
	// created is the key's create revision.
	created int64
	// written is the revision of the write that entitles this call to withdraw the key, or 0.
	written int64
	// createdBehind says that this call has created the key, and that another one was in the queue then.
	createdBehind bool
	// first says that the key was seen first in the queue.
	first bool
}

// Lock begins a Lock call.
func Lock(r *proto.LockRequest) *Call {
	c := &Call{name: r.Name, lease: r.Lease}
	c.state = c.start
	return c
}

// Campaign begins a Campaign call. A candidate whose lease already has a key changes that key's value.
func Campaign(r *proto.CampaignRequest) *Call {
	c := &Call{name: r.Name, lease: r.Lease, value: r.Value, campaign: true}
	c.state = c.start
	return c
}

// Next takes the result of the last step and returns the next one. The first result is empty.
func (c *Call) Next(r Result) Step {
	if r.Left != nil && errors.Is(r.Err, raftactor.ErrNeverProposed) {
		r.Err = r.Left
	}
	step := c.state(r)
	if r.Left != nil && c.failure == nil && !c.responded {
		// The state has noted what the last step did. Nothing more is written for this caller, except to clean up.
		step = c.fail(r.Left)
	}
	c.responded = c.responded || step.Action == Respond
	return step
}

func (c *Call) start(Result) Step {
	if c.lease == 0 {
		c.state = c.onGranted
		return Step{Action: Grant}
	}
	return c.join()
}

func (c *Call) onGranted(r Result) Step {
	if r.Err != nil {
		return c.fail(r.Err)
	}
	c.lease = r.Lease
	c.granted = true
	return c.join()
}

// join is rule 1.
func (c *Call) join() Step {
	c.queue = newQueue(c.name, strconv.FormatInt(c.lease, 16))
	c.state = c.onJoined
	return Step{Action: Write, Txn: c.queue.join(c.value, c.lease)}
}

func (c *Call) onJoined(r Result) Step {
	if r.Err != nil {
		return c.fail(r.Err)
	}
	c.joined = r.Txn.GetHeader()
	if !r.Txn.GetSucceeded() {
		return c.onFound(r)
	}
	ahead := keyAt(r.Txn, 0)
	c.place = place{created: c.joined.GetRevision(), written: c.joined.GetRevision(), createdBehind: ahead != nil}
	return c.waitBehind(ahead, c.joined)
}

// onFound goes on with a key that another call has created.
func (c *Call) onFound(r Result) Step {
	own, first := keyAt(r.Txn, 0), keyAt(r.Txn, 1)
	c.found = true
	c.place = place{created: own.GetCreateRevision(), first: own.GetCreateRevision() == first.GetCreateRevision()}
	c.noteWrite(r)
	if c.campaign && !bytes.Equal(own.GetValue(), c.value) {
		return c.changeValue(c.joined.GetRevision())
	}
	return c.ownOrReadPosition(c.joined)
}

// noteWrite is rule 3.
func (c *Call) noteWrite(r Result) {
	c.place.written = 0
	if r.Left == nil {
		c.place.written = r.Txn.GetHeader().GetRevision()
	}
}

func (c *Call) changeValue(modified int64) Step {
	c.state = c.onValueChanged
	return Step{Action: Write, Txn: c.queue.changeValue(modified, c.value, c.lease)}
}

func (c *Call) onValueChanged(r Result) Step {
	if r.Err != nil {
		return c.fail(r.Err)
	}
	if r.Txn.GetSucceeded() {
		c.noteWrite(r)
		return c.ownOrReadPosition(r.Txn.GetHeader())
	}
	if now := keyAt(r.Txn, 0); now.GetCreateRevision() == c.place.created {
		return c.changeValue(now.GetModRevision())
	}
	return c.vanished()
}

// ownOrReadPosition goes on after a write to a key that the call has found.
func (c *Call) ownOrReadPosition(at *pb.ResponseHeader) Step {
	if c.place.first {
		return c.own(at)
	}
	return c.readPosition()
}

// readPosition asks the quorum, so that a member that is cut off announces no turn to a lease that has ended.
func (c *Call) readPosition() Step {
	c.state = c.onLooked
	return Step{Action: Read, Txn: c.queue.readPosition(c.place.created)}
}

func (c *Call) onLooked(r Result) Step {
	if r.Err != nil {
		return c.fail(r.Err)
	}
	own := keyAt(r.Txn, 0)
	if own.GetCreateRevision() != c.place.created {
		return c.vanished()
	}
	return c.waitBehind(keyAt(r.Txn, 1), r.Txn.GetHeader())
}

// vanished is rule 4.
func (c *Call) vanished() Step {
	c.place = place{}
	c.state = c.onLeaseSought
	return Step{Action: FindLease, Lease: c.lease}
}

// onLeaseSought takes a lease for alive if the question has failed.
func (c *Call) onLeaseSought(r Result) Step {
	if !errors.Is(r.Err, storeactor.ErrLeaseNotFound) {
		return c.fail(rpcerr.ErrWaiterDeleted)
	}
	c.granted = false // nothing is left to revoke
	if c.campaign {
		return c.fail(rpcerr.ErrCandidateExpired)
	}
	return c.fail(rpcerr.ErrLockExpired)
}

// waitBehind waits for the key that was just ahead at a header's revision, if there was one. It also watches the own
// key, to learn at once that the lease has ended.
func (c *Call) waitBehind(ahead *mvccpb.KeyValue, at *pb.ResponseHeader) Step {
	if ahead == nil {
		c.place.first = true
		return c.own(at)
	}
	c.state = c.onWatched
	return Step{Action: Watch, Watches: []*pb.WatchCreateRequest{
		deletionOf(ahead.Key, at.GetRevision()), deletionOf(c.queue.key, at.GetRevision())}}
}

func (c *Call) onWatched(r Result) Step {
	if r.Err != nil {
		return c.fail(r.Err)
	}
	return c.readPosition()
}

// own answers that the lease owns the lock. As in etcd, a Campaign has the header of its join.
func (c *Call) own(at *pb.ResponseHeader) Step {
	if c.campaign {
		at = c.joined
	}
	c.state = done
	return Step{Action: Respond, Owner: &proto.CampaignResponse{
		Header: &proto.ResponseHeader{ClusterId: at.GetClusterId(), MemberId: at.GetMemberId(),
			Revision: at.GetRevision(), RaftTerm: at.GetRaftTerm()},
		Leader: &proto.LeaderKey{Name: c.name, Key: c.queue.key, Rev: c.place.created, Lease: c.lease},
	}}
}

func done(Result) Step { return Step{Action: Done} }
