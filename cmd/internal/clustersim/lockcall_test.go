package clustersim

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/actors"
	"troupe/authactor"
	lifecycle "troupe/cmd/node/member"
	"troupe/gateway"
	"troupe/gateway/lockqueue"
	"troupe/proto"
	"troupe/raftactor"
	"troupe/storeactor"
)

const (
	// grantedTTL is that of a lease which a member grants for a call. The gateway's is longer than a run.
	grantedTTL = 2

	blindValueChange mutation = "value changed although the key was written meanwhile"
)

// lockCall is one call of the Lock or Election service at a member. It stands for the gateway, and executes the steps
// of the production core.
type lockCall struct {
	p *process
	// lease is nil until the member has granted one, if the client brought none.
	lease             *lease
	granted, campaign bool
	// giveUp wakes the client, once.
	giveUp func()
	// These are logical times. left is 0 until the member knows that the client has gone.
	began, left, respondedAt int64

	answered bool
	owner    *proto.LeaderKey
	err      error

	// The rest is for the checkers. The key must have existed at log index since or later.
	since proto.Index
	// place is the key that the call's join has met.
	place *place
	// lookedAt is the index of the last Write, which has told the call the key's state.
	lookedAt proto.Index
	// lastWrite is the error of the last Write. leftDuringWrite says that the client had gone when one succeeded.
	lastWrite       error
	leftDuringWrite bool
	failedCleanups  int
}

// Err implements raftactor.Caller.
func (c *lockCall) Err() error {
	if c.left != 0 {
		return context.Canceled
	}
	return nil
}

// send runs the call's handler at its member, and waits for the answer. A patience of 0 sets no deadline.
func (c *lockCall) send(timeout time.Duration, handler func()) {
	p, w, client := c.p, c.p.w, c.p.w.current
	if !p.serving || w.avoids(p) {
		w.sleep(10 * time.Millisecond)
		return
	}
	p.troupe.Serving.Clients.Call()
	c.began = w.tick()
	c.since = w.visible()
	c.giveUp = sync.OnceFunc(func() { w.wake(client) })
	p.handle(&call{"lock call", c.giveUp}, handler)
	if timeout > 0 {
		defer w.clock.AfterFunc(timeout, c.giveUp)()
	}
	w.suspend()
	if !c.answered {
		c.leave()
	}
}

// leave tells the member that the client has gone. Now and then that news is slower than the client's next call.
func (c *lockCall) leave() {
	p, w := c.p, c.p.w
	delay := w.upTo(w.latency)
	if w.oneIn(4) {
		delay = w.upTo(w.cfg.Election)
	}
	w.spawn(p, func() {
		w.sleep(delay)
		c.left = w.tick()
		p.wakeWaiters()
	})
}

// run executes the core's steps.
func (c *lockCall) run(core *lockqueue.Call) {
	w := c.p.w
	for step := core.Next(lockqueue.Result{}); step.Action != lockqueue.Done; {
		if step.Delay > 0 {
			w.count["cleanup repeated"]++
			w.sleep(step.Delay)
		}
		result := c.execute(step)
		result.Left = c.Err()
		w.logf("%s: lock call %d: %s %v: %v, %v", c.p.Name, c.began, step.Action, step.Err, result.Txn, result.Err)
		step = core.Next(result)
	}
	c.checkCleanedUp()
}

func (c *lockCall) execute(step lockqueue.Step) (r lockqueue.Result) {
	switch step.Action {
	case lockqueue.Grant:
		l := c.p.w.newLease()
		_, r.Err = c.propose(step.Action, &pb.InternalRaftRequest{
			LeaseGrant: &pb.LeaseGrantRequest{ID: l.id, TTL: grantedTTL}})
		if r.Err == nil {
			c.lease, c.granted = l, true
			r.Lease = l.id
		}
	case lockqueue.Write, lockqueue.Withdraw:
		r.Txn, r.Err = c.transact(step.Action, step.Txn)
	case lockqueue.Read:
		r.Txn, r.Err = c.read(step.Txn)
	case lockqueue.Watch:
		r.Err = c.watch(step.Watches)
	case lockqueue.FindLease:
		if r.Err = c.refusal(); r.Err == nil && c.lease.ended != 0 {
			r.Err = storeactor.ErrLeaseNotFound
		}
	case lockqueue.Revoke:
		c.lease.released = c.lease.released || c.granted
		c.p.w.count["granted lease revoked"]++
		_, r.Err = c.propose(step.Action, &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: step.Lease}})
	case lockqueue.Respond:
		c.answered = true
		c.respondedAt = c.p.w.tick()
		c.owner, c.err = step.Owner.GetLeader(), step.Err
		c.checkResponse()
		c.giveUp()
	}
	c.noteResult(step.Action, r.Err)
	return r
}

// refusal is the gateway's own answer to a step, if it is stopping or overloaded.
func (c *lockCall) refusal() error {
	switch w := c.p.w; {
	case !c.p.serving:
		return raftactor.ErrStopped
	case w.chaotic() && w.oneIn(20):
		return raftactor.ErrTooManyRequests
	}
	return nil
}

// propose writes as root. Like the guard, it tries again if only the auth revision has moved.
func (c *lockCall) propose(action lockqueue.Action, r *pb.InternalRaftRequest) (result *proto.Result, err error) {
	var caller raftactor.Caller = c
	if action == lockqueue.Withdraw || action == lockqueue.Revoke {
		caller = context.Background()
	}
	for range 4 {
		if err := c.refusal(); err != nil {
			return nil, err
		}
		r = &pb.InternalRaftRequest{Txn: r.Txn, DeleteRange: r.DeleteRange, LeaseGrant: r.LeaseGrant,
			LeaseRevoke: r.LeaseRevoke}
		c.p.w.lock.writes = append(c.p.w.lock.writes, lockWrite{r, c, action})
		if result, err = c.p.writeFor(caller, "root", r); !errors.Is(err, authactor.ErrOldRevision) {
			break
		}
	}
	return result, err
}

func (c *lockCall) transact(action lockqueue.Action, txn *pb.TxnRequest) (*pb.TxnResponse, error) {
	if c.p.w.bug == blindValueChange && action == lockqueue.Write && txn.Compare[0].Target == pb.Compare_MOD {
		txn.Compare = lockqueue.Resign(&proto.LeaderKey{Key: keyOf(c.place.slot), Rev: c.place.created}).Compare
	}
	result, err := c.propose(action, &pb.InternalRaftRequest{Txn: txn})
	if err == nil && c.p.w.chaotic() && c.p.w.oneIn(30) {
		return nil, raftactor.ErrTimeout // as if a snapshot had hidden the outcome
	}
	return c.response(result, err)
}

func (c *lockCall) response(result *proto.Result, err error) (*pb.TxnResponse, error) {
	if err != nil {
		return nil, err
	}
	response := &pb.TxnResponse{}
	c.p.w.decode(result.Body.Pieces, response)
	response.Header = &pb.ResponseHeader{Revision: int64(result.Revision)}
	return response, nil
}

// read is a linearizable read.
func (c *lockCall) read(txn *pb.TxnRequest) (*pb.TxnResponse, error) {
	p := c.p
	var index proto.Index
	var err error
	confirmed := false
	refusal := c.refusal()
	if refusal == nil {
		refusal = p.troupe.Raft.ReadIndexTo(actors.ReplyTo(func(i proto.Index, failure error) {
			index, err, confirmed = i, failure, true
		}))
	}
	if refusal != nil {
		return nil, refusal
	}
	p.await(func() bool {
		return c.interruption() != nil || confirmed && p.troupe.Store.State().Applied >= index && !p.indexFreed()
	})
	if err := errors.Join(err, c.interruption()); err != nil {
		return nil, err
	}
	view := p.troupe.Store.View()
	defer view.Release()
	return c.response(view.Txn(txn))
}

func (c *lockCall) interruption() error {
	if !c.p.serving || c.p.life == lifecycle.Draining {
		return gateway.ErrDraining
	}
	return c.Err()
}

// watch waits until the member has applied the deletion of a watched key. A few watches are interrupted instead, as by
// a compaction.
func (c *lockCall) watch(watches []*pb.WatchCreateRequest) error {
	p, w := c.p, c.p.w
	if w.faulty && w.oneIn(20) {
		w.sleep(w.upTo(w.cfg.Heartbeat))
		return nil
	}
	w.lock.waiting = append(w.lock.waiting, c)
	seen, deleted := 0, false
	p.await(func() bool {
		if c.interruption() != nil {
			return true
		}
		events := w.log[p.troupe.Store.State().Applied].events
		for _, e := range events[seen:] {
			deleted = deleted || e.version == 0 && slices.ContainsFunc(watches, func(r *pb.WatchCreateRequest) bool {
				return e.modified >= r.StartRevision && e.slot == slotOf(r.Key)
			})
		}
		seen = len(events)
		return deleted
	})
	w.lock.waiting = slices.DeleteFunc(w.lock.waiting, func(other *lockCall) bool { return other == c })
	if w.failovers != nil && w.faulty && w.oneIn(4) {
		w.sleep(w.upTo(w.cfg.Election)) // the handler is slow to wake, so another call may take its turn
	}
	c.since = w.visible()
	return c.interruption()
}

func (c *lockCall) noteResult(action lockqueue.Action, err error) {
	switch w := c.p.w; {
	case action == lockqueue.Write:
		c.lastWrite = err
		c.leftDuringWrite = err == nil && c.left != 0
		if c.left != 0 && errors.Is(err, raftactor.ErrNeverProposed) {
			w.count["lock write dropped"]++
		}
	case err != nil && (action == lockqueue.Withdraw || action == lockqueue.Revoke):
		c.failedCleanups++
	}
}
