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
	// joined is the header of the last join that succeeded, and nil before the first.
	joined *pb.ResponseHeader
	// joinedAgain says that the key has vanished once. One that the call finds after that is a later call's, and keeps
	// its value.
	joinedAgain bool
	// changedValue says that this call has replaced the value of a key that it found.
	changedValue bool

	// failure is why the call fails, and nil until then.
	failure  error
	answered bool
	// failedCleanups counts the withdrawals and revocations that have failed.
	failedCleanups int
}

// place is what a call knows about its lease's key. It starts afresh when the key vanishes.
type place struct {
	// created is the key's create revision, or 0 if the call knows of no key.
	created int64
	// ours says that this call has created the key, and behind that another key was in the queue then.
	ours, behind bool
	// first says that the key was seen first in the queue, and rewritten that it was seen with a version above 1.
	first, rewritten bool
	// unsure says that a join has an unknown outcome, so there may be a key whose create revision is not known.
	unsure bool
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
	if r.Left != nil && c.failure == nil && !c.answered {
		// The state has noted what the last step did. Nothing more is written for this caller, except to clean up.
		step = c.fail(r.Left)
	}
	c.answered = c.answered || step.Action == Answer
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
	switch {
	case errors.Is(r.Err, storeactor.ErrLeaseNotFound) && c.joined != nil:
		return c.expired()
	case outcomeUnknown(r.Err):
		c.place = place{unsure: true}
		return c.fail(r.Err)
	case r.Err != nil:
		return c.fail(r.Err)
	}
	c.joined = r.Txn.GetHeader()
	if !r.Txn.GetSucceeded() {
		return c.found(keyAt(r.Txn, 0), keyAt(r.Txn, 1))
	}
	ahead := keyAt(r.Txn, 0)
	c.place = place{created: c.joined.GetRevision(), ours: true, behind: ahead != nil}
	return c.waitBehind(ahead, c.joined)
}

func (c *Call) expired() Step {
	c.granted = false // nothing is left to revoke
	if c.campaign {
		return c.fail(rpcerr.ErrCandidateExpired)
	}
	return c.fail(rpcerr.ErrLockExpired)
}

// found goes on with a key that another call has created.
func (c *Call) found(own, first *mvccpb.KeyValue) Step {
	c.place = place{created: own.GetCreateRevision(), rewritten: own.GetVersion() > 1,
		first: own.GetCreateRevision() == first.GetCreateRevision()}
	switch {
	case c.campaign && !c.joinedAgain && !bytes.Equal(own.GetValue(), c.value):
		c.state = c.onValueChanged
		return Step{Action: Write, Txn: c.queue.changeValue(own.GetModRevision(), c.value, c.lease)}
	case c.place.first:
		return c.secure(c.joined)
	}
	return c.look()
}

func (c *Call) onValueChanged(r Result) Step {
	switch {
	case r.Err != nil:
		return c.fail(r.Err)
	case !r.Txn.GetSucceeded():
		return c.join()
	}
	c.changedValue = true
	c.place.rewritten = true
	if c.place.first {
		return c.own(r.Txn.GetHeader())
	}
	return c.look()
}

// look asks the quorum, so that a member that is cut off announces no turn to a lease that has ended.
func (c *Call) look() Step {
	c.state = c.onLooked
	return Step{Action: Read, Txn: c.queue.look(c.place.created)}
}

func (c *Call) onLooked(r Result) Step {
	if r.Err != nil {
		return c.fail(r.Err)
	}
	own := keyAt(r.Txn, 0)
	if own.GetCreateRevision() != c.place.created {
		return c.vanished(keyAt(r.Txn, 1) != nil)
	}
	c.place.rewritten = own.GetVersion() > 1
	return c.waitBehind(keyAt(r.Txn, 1), r.Txn.GetHeader())
}

// vanished is rule 4. neverFirst says that a key which was ahead of the lost one is still there.
func (c *Call) vanished(neverFirst bool) Step {
	mayJoin := neverFirst || !c.place.ours
	c.place = place{}
	c.state = func(r Result) Step { return c.onLeaseSought(r, mayJoin) }
	return Step{Action: FindLease, Lease: c.lease}
}

// onLeaseSought takes a lease for alive if the question has failed. A join would still tell.
func (c *Call) onLeaseSought(r Result, mayJoin bool) Step {
	switch {
	case errors.Is(r.Err, storeactor.ErrLeaseNotFound):
		return c.expired()
	case !mayJoin:
		return c.fail(rpcerr.ErrWaiterDeleted)
	}
	c.joinedAgain = true
	return c.join()
}

// waitBehind waits for the key that was just ahead at a header's revision, if there was one. It also watches the own
// key, to learn at once that the lease has ended.
func (c *Call) waitBehind(ahead *mvccpb.KeyValue, at *pb.ResponseHeader) Step {
	if ahead == nil {
		c.place.first = true
		return c.secure(at)
	}
	c.state = c.onWatched
	return Step{Action: Watch, Watches: []*pb.WatchCreateRequest{
		deletionOf(ahead.Key, at.GetRevision()), deletionOf(c.queue.key, at.GetRevision())}}
}

func (c *Call) onWatched(r Result) Step {
	if r.Err != nil {
		return c.fail(r.Err)
	}
	return c.look()
}

// secure is rule 3, for a key that was first at a header's revision.
func (c *Call) secure(at *pb.ResponseHeader) Step {
	if c.place.ours || c.place.rewritten {
		return c.own(at)
	}
	c.state = func(r Result) Step { return c.onHistoryRead(r, at) }
	return Step{Action: Read, Txn: c.queue.lookAtCreation(c.place.created)}
}

func (c *Call) onHistoryRead(r Result, at *pb.ResponseHeader) Step {
	switch {
	case errors.Is(r.Err, storeactor.ErrCompacted):
	case r.Err != nil:
		return c.fail(r.Err)
	case keyAt(r.Txn, 0) == nil:
		return c.own(at)
	}
	c.state = c.onRewritten
	return Step{Action: Write, Txn: c.queue.rewrite(c.place.created)}
}

func (c *Call) onRewritten(r Result) Step {
	switch {
	case r.Err != nil:
		return c.fail(r.Err)
	case !r.Txn.GetSucceeded() && keyAt(r.Txn, 0).GetCreateRevision() != c.place.created:
		return c.vanished(false)
	}
	c.place.rewritten = true
	return c.own(r.Txn.GetHeader())
}

// own answers that the lease owns the lock. As in etcd, a Campaign has the header of its join.
func (c *Call) own(at *pb.ResponseHeader) Step {
	if c.campaign {
		at = c.joined
	}
	c.state = done
	return Step{Action: Answer, Owner: &proto.CampaignResponse{
		Header: &proto.ResponseHeader{ClusterId: at.GetClusterId(), MemberId: at.GetMemberId(),
			Revision: at.GetRevision(), RaftTerm: at.GetRaftTerm()},
		Leader: &proto.LeaderKey{Name: c.name, Key: c.queue.key, Rev: c.place.created, Lease: c.lease},
	}}
}

func done(Result) Step { return Step{Action: Done} }
