package clustersim

import (
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway"
	"troupe/gateway/lockqueue"
	"troupe/proto"
	"troupe/raftactor"
)

const (
	lockExclusive invariant = "a lock has one owner, whose lease has not ended"
	ownerKeeps    invariant = "an owner's key goes only by Unlock, Resign, a deletion or its lease's end"
	expiryIsTrue  invariant = "only a lease that has ended is called expired"
	waiterLeaves  invariant = "a waiter that has left is withdrawn"
	refusalIsTrue invariant = "a refused Lock or Campaign leaves the keys as they were"
	valueStays    invariant = "a Campaign overwrites no value that was written after it last saw the key"
	staysReleased invariant = "a call that has created or found its key never creates it again"
	repeatKeeps   invariant = "a call whose caller has left does not withdraw the key of a later call"

	// A call may give up its cleanup after cleanupsMin attempts.
	cleanupsMin = 10
)

var refusals = []error{raftactor.ErrTooManyRequests, raftactor.ErrDiskStalled, raftactor.ErrNoSpace}

// lockHistory is what the checkers know about the lock's queue.
type lockHistory struct {
	writes []lockWrite
	// places are in the order of their creation.
	places []*place
	// waiting are the calls that watch the key ahead.
	waiting []*lockCall
}

// lockWrite is a proposal of a lock call. Unlock, Proclaim and Resign have no action.
type lockWrite struct {
	request *pb.InternalRaftRequest
	call    *lockCall
	action  lockqueue.Action
}

// place is one key of the queue, from its creation to its deletion.
type place struct {
	slot    int
	created int64
	// writer is the call that has written the key last.
	creator, writer *lockCall
	// joined are the calls that have created or found the key.
	joined []*lockCall
	behind bool
	// goneAt is the index of the entry that deleted the key, or 0. withdrawn says that no client had asked for that.
	goneAt    proto.Index
	withdrawn bool
	// owned says that a call has answered that this key owns the lock.
	owned bool
}

func (h *lockHistory) place(created int64) *place {
	if i := slices.IndexFunc(h.places, func(v *place) bool { return v.created == created }); i >= 0 {
		return h.places[i]
	}
	return nil
}

// followQueue checks what a new entry has done to the queue.
func (w *world) followQueue(r *pb.InternalRaftRequest, e *entry) {
	var write lockWrite
	if i := slices.IndexFunc(w.lock.writes, func(v lockWrite) bool { return idOf(v.request) == idOf(r) }); i >= 0 {
		write = w.lock.writes[i]
		w.lock.writes = slices.Delete(w.lock.writes, i, i+1)
	}
	before := w.log[e.index-1]
	for _, change := range e.events[len(before.events):] {
		switch old := before.keys[change.slot]; {
		case change.slot <= queueSlots:
		case change.version == 0:
			w.keyDeleted(w.lock.place(old.created), write, before)
		case change.version == 1:
			w.keyCreated(change, write.call, before)
		default:
			w.keyWritten(w.lock.place(old.created), write, old, change.record)
		}
	}
	if c := write.call; write.action == lockqueue.Write && e.err == nil {
		c.lookedAt = e.index
		if isJoin(r.Txn) {
			c.place = w.lock.place(e.keys[queueSlot(c.lease.id)].created)
			c.place.joined = append(c.place.joined, c)
		}
	}
}

func isJoin(txn *pb.TxnRequest) bool {
	return txn.Compare[0].Target == pb.Compare_CREATE && txn.Compare[0].GetCreateRevision() == 0
}

func (w *world) keyCreated(key event, c *lockCall, before *entry) {
	if c.place != nil {
		w.fail(staysReleased, "call %d creates %s again", c.began, keyOf(key.slot))
	}
	w.lock.places = append(w.lock.places,
		&place{slot: key.slot, created: key.created, creator: c, writer: c, behind: before.keys.first() != 0})
}

func (w *world) keyWritten(v *place, write lockWrite, old, now record) {
	newValue := now.value != old.value
	switch c := write.call; {
	case write.action != lockqueue.Write:
		w.count["value proclaimed"]++
	case newValue && old.value != w.log[c.lookedAt].keys[v.slot].value:
		w.fail(valueStays, "call %d overwrites the later value of call %d", c.began, v.writer.began)
	case newValue:
		w.count["value changed by a Campaign"]++
	default:
		w.count["key rewritten"]++
	}
	v.writer = write.call
}

func (w *world) keyDeleted(v *place, write lockWrite, before *entry) {
	v.goneAt = before.index + 1
	v.withdrawn = write.action == lockqueue.Withdraw || write.action == lockqueue.Revoke
	switch {
	case !v.withdrawn:
	case v.owned:
		w.fail(ownerKeeps, "call %d withdraws %s, which owns the lock", write.call.began, keyOf(v.slot))
	case write.action == lockqueue.Revoke:
	case slices.ContainsFunc(v.joined, write.call.repeatedBy):
		w.fail(repeatKeeps, "call %d withdraws %s", write.call.began, keyOf(v.slot))
	case before.keys.first() == v.created:
		w.count["first key withdrawn"]++
	case write.call != v.creator:
		w.count["key withdrawn by a repeated call"]++
	default:
		w.count["waiting key withdrawn"]++
	}
}

// repeatedBy reports whether another call began when this one's member knew that it was over.
func (c *lockCall) repeatedBy(other *lockCall) bool {
	return c.left != 0 && c.left < other.began || c.respondedAt != 0 && c.respondedAt < other.began
}

// checkResponse runs when the member answers, whether or not the client still listens.
func (c *lockCall) checkResponse() {
	switch w, v := c.p.w, c.place; {
	case c.err == nil:
		c.checkOwner()
	case errors.Is(c.err, gateway.ErrLockExpired), errors.Is(c.err, gateway.ErrCandidateExpired):
		w.count["waiter's lease expired"]++
		if c.lease.ended == 0 {
			w.fail(expiryIsTrue, "call %d calls lease %d expired", c.began, c.lease.id)
		}
	case c.left == 0 && v != nil && v.owned && v.goneAt != 0:
		w.count["turn missed"]++
	case isAny(c.err, refusals):
		w.count["lock call refused"]++
		if v != nil && (v.goneAt == 0 || v.creator != c) {
			w.fail(refusalIsTrue, "call %d is refused with %q, and has written %s", c.began, c.err, keyOf(v.slot))
		}
	}
}

// checkOwner requires that the key was first at some time after the call's last wait. Two keys are never first at once,
// and a key does not outlive its lease.
func (c *lockCall) checkOwner() {
	w := c.p.w
	v := w.lock.place(c.owner.Rev)
	if v == nil || v.slot != slotOf(c.owner.Key) || v.slot != queueSlot(c.lease.id) {
		w.fail(lockExclusive, "call %d answers with %v, which was never in the queue", c.began, c.owner)
		return
	}
	last := w.head()
	if v.goneAt != 0 {
		last = w.log[v.goneAt-1]
	}
	switch {
	case v.withdrawn:
		w.fail(ownerKeeps, "call %d answers with %v, which entry %d has withdrawn", c.began, c.owner, v.goneAt)
	case last.index < c.since || last.keys.first() != v.created:
		w.fail(lockExclusive, "call %d answers with %v, but entry %d has %v", c.began, c.owner, last.index, last.keys)
	case v.creator != c:
		w.count["lock acquired by a repeated call"]++
	case v.behind:
		w.count["lock acquired after a wait"]++
	}
	v.owned = true
	w.count["lock acquired"]++
}

// checkCleanedUp runs when a call has no more steps. A crash ends a call without it.
func (c *lockCall) checkCleanedUp() {
	w, v := c.p.w, c.place
	switch head := w.head(); {
	case c.err == nil:
	case !c.p.serving, c.failedCleanups >= cleanupsMin:
		w.allowsException(cleanupGivenUp, v != nil && v.goneAt == 0 || c.granted && c.lease.ended == 0)
	case c.granted && c.lease.ended == 0:
		w.fail(waiterLeaves, "call %d has failed, and its granted lease %d remains", c.began, c.lease.id)
	case v == nil, v.goneAt != 0:
	case v.writer != c:
		w.countException(rewrittenKey)
	case isAny(c.lastWrite, outcomeUnknown):
		w.countException(unknownJoin)
	case v.creator != c && c.leftDuringWrite:
		w.countException(lateJoin)
	case head.keys.first() != v.created:
		w.fail(waiterLeaves, "call %d has failed, and %s remains in the queue", c.began, keyOf(v.slot))
	case v.creator != c || !v.behind:
		w.countException(firstKey)
	default:
		w.fail(waiterLeaves, "call %d has failed, and its key %s is now first", c.began, keyOf(v.slot))
	}
}
