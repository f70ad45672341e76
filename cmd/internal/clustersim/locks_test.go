package clustersim

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/gateway"
	"troupe/gateway/lockqueue"
	"troupe/proto"
)

const (
	contenders       = 4
	faultsPerLockRun = 2
	// A lease of longTTL outlasts the run, so a waiter cannot count on its end.
	longTTL = 3600
)

var lockSuite = suite{simulate: simulateLocks, seeds: 90, coverage: []string{
	"lock acquired", "lock acquired after a wait", "lock acquired by a repeated call", "key rewritten",
	"key withdrawn by a repeated call", "waiting key withdrawn", "first key withdrawn", "first key stays",
	"rewritten key stays", "key stays after an unknown outcome", "cleanup repeated", "granted lease revoked",
	"key stays after a late join", "waiter's lease expired", "lock write dropped", "lock call refused",
	"value changed by a Campaign", "value proclaimed", "turn missed",
}}

func TestLocks(t *testing.T) { lockSuite.run(t) }

// simulateLocks is a failover run whose clients compete for the lock.
func simulateLocks(t *testing.T, seed uint64, bug mutation) *world {
	w := newWorld(t, seed, 0x10c, bug)
	w.failovers = &failoverRun{mixed: seed%4 == 0, oldTerms: map[proto.Term]bool{}}
	w.cfg.Election, w.segmentBytes = 5*w.cfg.Heartbeat, 64<<10
	w.cfg.SnapshotCount *= 4
	w.learner.Role = proto.LearnerManual
	w.bootstrap(3)
	for _, m := range w.members {
		m.watchers = nil
	}
	return w.play(w.contendAmongFaults)
}

func (w *world) contendAmongFaults() {
	w.startInitialMembers()
	w.faulty = true
	running := contenders
	for range contenders {
		w.spawn(nil, func() {
			for w.faulty {
				w.contendWithNewLease()
			}
			running--
		})
	}
	for range faultsPerLockRun {
		w.sleep(w.upTo(2 * w.cfg.Election))
		if w.oneIn(2) {
			w.failLeader(w.upTo(3 * w.cfg.Election))
		} else {
			w.injectFault()
		}
	}
	w.sleep(w.upTo(2 * w.cfg.Election))
	w.heal()
	w.require("every waiter has had its turn", func() bool { return running == 0 })
	w.requireOfAll("all requests are answered", func(p *process) bool { return len(p.calls) == 0 })
}

// contendWithNewLease brings no lease, one that soon expires, or one that lives until the client revokes it.
func (w *world) contendWithNewLease() {
	if w.oneIn(8) {
		w.contend(nil)
		return
	}
	ttl := int64(longTTL)
	if w.oneIn(8) {
		ttl = 1
	}
	l := w.grant(w.anyProcess(), ttl)
	if l == nil {
		return
	}
	w.contend(l)
	if ttl != longTTL {
		return
	}
	w.sleep(w.upTo(w.upTo(w.cfg.Election))) // it has walked away, and its lease lives on
	l.released = true
	for l.ended == 0 && w.failure == nil {
		w.writeAsRoot(w.anyProcess(), &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: l.id}})
		w.sleep(w.upTo(w.cfg.Heartbeat))
	}
}

// contender is a client of the Lock or the Election service, with one lease or none.
type contender struct {
	w        *world
	lease    *lease
	campaign bool
	value    []byte
}

// contend asks for the lock a few times. After a failure it asks again at once, often at another member.
func (w *world) contend(l *lease) {
	v := &contender{w: w, lease: l, campaign: w.oneIn(2), value: w.uniqueValue()}
	p := w.anyProcess()
	for n := 1 + w.random.IntN(6); n > 0 && w.faulty; n-- {
		if w.oneIn(5) {
			w.spawn(nil, func() { v.ask(w.anyProcess()) })
		}
		switch c := v.ask(p); {
		case c.owner != nil:
			v.own(c.owner)
		case errors.Is(c.err, gateway.ErrLockExpired), errors.Is(c.err, gateway.ErrCandidateExpired):
			return
		}
		if w.oneIn(2) {
			p = w.anyProcess()
		}
	}
}

// ask calls Lock or Campaign with a short deadline, a long one or none.
func (v *contender) ask(p *process) *lockCall {
	w, c := v.w, &lockCall{p: p, lease: v.lease, campaign: v.campaign}
	var id int64
	if v.lease != nil {
		id = v.lease.id
	}
	core := lockqueue.Lock(&proto.LockRequest{Name: keyOf(lockSlot), Lease: id})
	if v.campaign {
		if w.oneIn(2) {
			v.value = w.uniqueValue()
		}
		core = lockqueue.Campaign(&proto.CampaignRequest{Name: keyOf(lockSlot), Lease: id, Value: v.value})
	}
	timeout := []time.Duration{w.upTo(w.cfg.Heartbeat), w.upTo(w.cfg.Election), w.upTo(4 * w.cfg.Election), 0}
	c.send(timeout[w.random.IntN(len(timeout))], func() { c.run(core) })
	return c
}

// own uses the lock for a moment, and mostly releases it.
func (v *contender) own(key *proto.LeaderKey) {
	w := v.w
	w.sleep(w.upTo(w.cfg.Heartbeat))
	switch w.random.IntN(10) {
	case 0:
		w.writeAsRoot(w.anyProcess(), &pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: w.head().revision}})
		v.ask(w.anyProcess())
	case 1:
		v.ask(w.anyProcess())
	case 2, 3:
		if v.campaign {
			v.write(&pb.InternalRaftRequest{Txn: lockqueue.Proclaim(key, w.uniqueValue())})
		}
	case 4:
		w.disturbWaiter(func(c *lockCall) { v.unlock(keyOf(queueSlot(c.lease.id))) })
	case 5:
		return
	}
	w.disturbWaiter(func(c *lockCall) { w.clock.AfterFunc(w.upTo(2*(w.latency+w.syncTime)), c.giveUp) })
	if v.campaign {
		v.write(&pb.InternalRaftRequest{Txn: lockqueue.Resign(key)})
	} else {
		v.unlock(key.Key)
	}
}

// disturbWaiter mostly picks a call that waits, to let it leave just as its turn comes, or to delete its key.
func (w *world) disturbWaiter(disturb func(*lockCall)) {
	if waiting := w.lock.waiting; len(waiting) > 0 && w.faulty && !w.oneIn(3) {
		disturb(waiting[w.random.IntN(len(waiting))])
	}
}

func (v *contender) unlock(key []byte) {
	v.write(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: key}})
}

// write is an Unlock, a Proclaim or a Resign.
func (v *contender) write(r *pb.InternalRaftRequest) {
	c := &lockCall{p: v.w.anyProcess(), lease: v.lease}
	c.send(v.w.clientTimeout(), func() {
		_, c.err = c.propose("", r)
		c.answered = true
	})
}
