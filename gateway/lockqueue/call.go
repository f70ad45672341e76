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

// Call is the state machine of one Lock or Campaign call. The package comment has the numbered rules that it follows.
type Call struct {
	name, value []byte
	campaign    bool
	lease       int64
	// granted is set if this call has granted the lease itself, because the caller brought none.
	granted bool
	queue   queue

	// state is the function that handles the result of the current step.
	state func(Result) Step
	place place
	// joined is the response header of the transaction that joined the queue. It is nil until that transaction has
	// succeeded.
	joined *pb.ResponseHeader
	// found is set if the lease's key already existed, because another call had created it.
	found bool

	// failure is the error with which the call fails. It is nil until the call fails.
	failure   error
	responded bool
	// failedCleanups counts the withdrawals and revocations that have failed.
	failedCleanups int
}

// place is a call's information about its lease's key in the queue, which consists of the keys under the name of the
// lock or election. It is the zero value before the call has joined the queue, and after the key is gone.
type place struct {
	// created is the key's create revision.
	created int64
	// written is the revision of this call's last write to the key. If the call fails, it may withdraw (delete) the key
	// only while that is the key's ModRevision. If written is 0, the call must not withdraw the key.
	written int64
	// createdBehind is set if this call has created the key while another key was in the queue.
	createdBehind bool
	// first is set once the call has seen the key at the front of the queue.
	first bool
}

// Lock begins a Lock call.
func Lock(r *proto.LockRequest) *Call {
	c := &Call{name: r.Name, lease: r.Lease}
	c.state = c.start
	return c
}

// Campaign begins a Campaign call. If the candidate's lease already has a key in the queue, the call updates that key's
// value.
func Campaign(r *proto.CampaignRequest) *Call {
	c := &Call{name: r.Name, lease: r.Lease, value: r.Value, campaign: true}
	c.state = c.start
	return c
}

// Next takes the result of the previous step and returns the next step. The first call takes an empty Result.
func (c *Call) Next(r Result) Step {
	if r.Left != nil && errors.Is(r.Err, raftactor.ErrNeverProposed) {
		r.Err = r.Left
	}
	step := c.state(r)
	if r.Left != nil && c.failure == nil && !c.responded {
		// c.state has recorded the effect of the last step. The caller has left, so any further write is only to clean up.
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

// join returns the step that adds the lease's key to the queue (rule 1 in the package comment).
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

// onFound continues after a join that found the key already created by another call.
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

// noteWrite records this call's write to a key that another call has created. If the client has stopped waiting
// meanwhile, this call may be older than the other call, which still needs the key. The write then does not entitle
// this call to delete the key when it fails (rule 3 in the package comment).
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

// ownOrReadPosition continues after a write to a key that another call has created. It responds if the key is first in
// the queue, and otherwise reads the key's position.
func (c *Call) ownOrReadPosition(at *pb.ResponseHeader) Step {
	if c.place.first {
		return c.own(at)
	}
	return c.readPosition()
}

// readPosition returns the step that reads the key's position in the queue. The read is linearizable. Otherwise a
// member that is cut off from the cluster could grant the lock to a lease that has already ended.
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

// vanished handles a key that was deleted while the call was using it. The call will fail, but first looks up the lease
// to choose the error (rule 4 in the package comment).
func (c *Call) vanished() Step {
	c.place = place{}
	c.state = c.onLeaseSought
	return Step{Action: FindLease, Lease: c.lease}
}

// onLeaseSought fails the call after the lookup of its lease. If the lookup itself has failed, the lease is assumed to
// be alive.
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

// waitBehind waits for the deletion of ahead, which is the key directly before the call's key at the revision of at. It
// also watches the call's own key, to notice at once when the lease ends. If ahead is nil, the call's key is first, and
// waitBehind responds with success.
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

// own responds that the lease owns the lock, or leads the election. As in etcd, the response to a Campaign has the
// header of the transaction that joined the queue.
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
