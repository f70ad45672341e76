package clustersim

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/proto"
)

// lease is what a holder knows, and when the lease really ended. IDs are never reused.
type lease struct {
	id int64
	// promised is the latest expiry that the holder was told, counted from when the member took the request.
	promised time.Duration
	ended    time.Duration // 0 while it exists
	released bool          // the holder has asked to revoke it
	kept     bool          // the holder never stops renewing
}

func (w *world) promise(l *lease, from time.Duration, ttl int64) {
	l.promised = max(l.promised, from+time.Duration(ttl)*time.Second)
	w.logf("lease %d is promised until %v", l.id, l.promised)
	w.checkLease(l)
}

func (w *world) leaseEnded(l *lease) {
	if l.ended = w.now(); !l.released {
		w.count["lease expired"]++
	}
	w.checkLease(l)
}

func (w *world) checkLease(l *lease) {
	if !l.released && l.ended != 0 && l.ended < l.promised {
		w.fail(leaseHolds, "lease %d was promised until %v and ended at %v", l.id, l.promised, l.ended)
	}
}

func (w *world) newLease() *lease {
	l := &lease{id: int64(len(w.leases) + 1)}
	w.leases = append(w.leases, l)
	return l
}

// grant returns a new lease, or nil if the request did not succeed in time.
func (w *world) grant(p *process, ttl int64) *lease {
	l, asked := w.newLease(), w.now()
	if !w.writeAsRoot(p, &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: l.id, TTL: ttl}}) {
		return nil
	}
	w.promise(l, asked, ttl)
	return l
}

// lockClient takes a lease, renews it while it competes for the lock, and then revokes or abandons it.
func (w *world) lockClient() {
	for ; w.faulty; w.sleep(w.upTo(w.cfg.Election / 2)) {
		if l := w.grant(w.anyProcess(), max(1, w.random.Int64N(3))); l != nil && w.hold(l) && !w.oneIn(4) {
			l.released = true
			w.writeAsRoot(w.anyProcess(), &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: l.id}})
		}
	}
}

// hold renews at one member for as long as that answers, as a keepalive stream does. It returns false if it gave up.
func (w *world) hold(l *lease) bool {
	p := w.leader()
	if w.oneIn(2) {
		w.spawn(nil, func() { w.contend(l) })
	}
	for n := w.random.IntN(20); n > 0 && w.faulty; n-- {
		if !w.renewAt(p, l) {
			if p = w.leader(); !w.oneIn(3) {
				return false
			}
		}
		w.sleep(w.upTo(w.cfg.Election / 2))
		if asked := p; w.mix.faults > 0 && w.oneIn(8) {
			asked.call("time to live", w.clientTimeout(), func() bool { return asked.checkTimeToLive(l) })
		}
	}
	return true
}

func (w *world) renewAt(p *process, l *lease) bool {
	return p.call("renewal", w.clientTimeout(), func() bool { return p.renew(l) })
}

func (p *process) renew(l *lease) bool {
	// Renew waits for apply in real time if it misses the lease. A kept lease is there, and must not wait for a disk.
	p.await(func() bool {
		status := p.troupe.Raft.Status()
		return l.kept && l.ended == 0 || status.Applied >= status.Commit
	})
	w, asked := p.w, p.w.now()
	ttl, err := p.troupe.Leases.Renew(context.Background(), proto.LeaseID(l.id))
	switch {
	case err != nil:
	case ttl > 0:
		w.count["lease renewed"]++
		w.promise(l, asked, ttl)
		return true
	case l.ended == 0:
		w.fail(leaseHolds, "%s says that lease %d is gone, but it exists", p.Name, l.id)
	}
	return false
}

// checkTimeToLive requires that a leader names at least the whole seconds that the holder was promised.
func (p *process) checkTimeToLive(l *lease) bool {
	p.await(func() bool { // as in renew
		status := p.troupe.Raft.Status()
		return status.Applied >= status.Commit
	})
	const rounding = 1200 * time.Millisecond // down to whole seconds, after two ticks of the lease actor
	w, promised := p.w, l.promised
	seconds, _, found, err := p.troupe.Leases.Remaining(context.Background(), proto.LeaseID(l.id))
	if err != nil || l.ended != 0 || p != w.leader() {
		return false
	}
	w.count["time to live"]++
	if !found || w.now()+time.Duration(seconds)*time.Second+rounding < promised {
		w.fail(leaseHolds, "%s gives lease %d %d s (found: %t), and it was promised until %v", p.Name, l.id, seconds, found,
			promised)
	}
	return true
}
