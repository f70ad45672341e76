package clustersim

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"troupe/leaseactor"
	"troupe/proto"
)

// leaseIDs is the number of lease IDs in a crash run. They are few, so that they are granted twice and used when gone.
const leaseIDs = 4

// work makes random requests without waiting for their answers: some while the member starts, and about so many once
// it serves. It returns early if the process crashes.
func (p *process) work(requests int) {
	w := p.w
	for !p.dead && !p.serving {
		if p.troupe != nil && w.oneIn(3) {
			p.send([]func(){p.readAlone, func() { p.writeAlone(w.drawRequest()) }}[w.random.IntN(2)])
		}
		if w.now() > p.startedAt+time.Minute {
			w.fail(liveness, "the member does not serve%s", w.describe())
		}
		w.letOthersRun()
	}
	for i := 0; i < requests && !p.dead; i++ {
		n := w.random.IntN(32)
		switch {
		case n < 18:
			p.send(func() { p.writeAlone(w.drawRequest()) })
		case n < 20:
			p.send(p.deleteAndCompact)
		case n < 22:
			p.send(p.readAlone)
		case n < 23:
			p.send(p.renewAlone)
		case n < 24:
			p.paused = w.oneIn(2) && w.now() >= w.crashes.nextPause
			w.sleep(w.upTo(3 * time.Second))
			p.resume()
			w.crashes.nextPause = w.now() + time.Second
		case n == 24 && w.oneIn(4):
			w.crashes.hashes.compare(p, 0, time.Minute)
		case n == 25 && w.oneIn(4):
			p.checkContents()
		case n == 26 && !w.crashes.fills:
			p.awaitResponses()
		default:
			w.sleep(w.upTo(60 * time.Millisecond))
		}
		w.letOthersRun()
	}
}

// awaitResponses requires that every request so far is answered, without a further one to wake the member.
func (p *process) awaitResponses() {
	p.w.require("all requests are answered", func() bool { return p.dead || len(p.calls) == 0 })
}

// letOthersRun waits for a few syncs, or only for a few turns, so that a request or a crash can come between any two.
func (w *world) letOthersRun() {
	if w.oneIn(2) {
		w.sleep(w.upTo(2 * w.syncTime))
	}
	for range w.random.IntN(8) {
		w.wake(w.current)
		w.suspend()
	}
}

// send starts a request that no client waits for.
func (p *process) send(handler func()) { p.handle(&call{"request", func() {}}, handler) }

// writeAlone writes under a new user name. That tells requests apart whose IDs are equal because the clock was set
// back, and those of clients from the member's own.
func (p *process) writeAlone(r *pb.InternalRaftRequest) *proto.Result {
	w := p.w
	result := p.write(fmt.Sprint("client", w.tick()), r)
	if result != nil {
		w.crashes.acknowledged = max(w.crashes.acknowledged, w.applied[idOf(r)].index)
	}
	return result
}

// readAlone asks for a read index. If the answer comes at once, the member must have published that index.
func (p *process) readAlone() {
	w, acknowledged, turns := p.w, p.w.crashes.acknowledged, p.turns
	if !p.serving {
		w.count["read before serving"]++
	}
	index, err := ask(p, p.troupe.Raft.ReadIndexTo)
	visible := index
	if p.turns == turns && !p.stopping {
		visible = p.troupe.Store.State().Applied
	} else if err != nil && !p.givesUpNeedlessly(err) {
		return
	}
	if err != nil || visible < index || visible < acknowledged {
		w.fail(linearizable, "a read at index %d (%v) sees %d; %d was acknowledged", index, err, visible, acknowledged)
	}
}

func (p *process) renewAlone() {
	p.await(func() bool { return p.troupe.Raft.Status().Applied >= p.troupe.Raft.Status().Commit }) // see renew
	w, id, asked := p.w, p.w.drawLease(), p.w.now()
	before := p.troupe.Store.State().Applied
	ttl, err := p.troupe.Leases.Renew(context.Background(), proto.LeaseID(id))
	if err != nil && !isAny(err, []error{leaseactor.ErrStopped, leaseactor.ErrNotPrimary}) {
		w.fail(truthfulResponse, "renew lease %d: %v", id, err)
	}
	if ttl <= 0 {
		return
	}
	w.count["lease renewed"]++
	l := &w.crashes.leases[id]
	l.since = max(l.since, asked)
	for _, e := range w.log[before:] {
		if e.leases[id] != 0 {
			return
		}
	}
	w.fail(truthfulResponse, "lease %d was renewed for %d s, but does not exist", id, ttl)
}

// deleteAndCompact compacts at exactly the revision of a deletion, which must remain in the history.
func (p *process) deleteAndCompact() {
	result := p.writeAlone(&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: p.w.drawKey()}})
	if result != nil {
		p.writeAlone(&pb.InternalRaftRequest{Compaction: &pb.CompactionRequest{Revision: int64(result.Revision)}})
	}
}

func (w *world) drawKey() []byte { return keyOf(w.random.IntN(lockSlot + 1)) }

func (w *world) drawLease() int64 { return 1 + w.random.Int64N(leaseIDs) }

func (w *world) drawPut(key []byte) *pb.PutRequest {
	put := &pb.PutRequest{Key: key, Value: fmt.Appendf(w.uniqueValue(), "%*s", w.random.IntN(w.crashes.valueBytes), "")}
	if w.oneIn(4) {
		put.Lease = w.drawLease()
	}
	return put
}

// drawRequest also draws requests that must fail.
func (w *world) drawRequest() *pb.InternalRaftRequest {
	r, head, n := &pb.InternalRaftRequest{}, w.head(), w.random.IntN(20)
	switch {
	case n < 8:
		r.Put = w.drawPut(w.drawKey())
	case n < 10:
		r.DeleteRange = &pb.DeleteRangeRequest{Key: w.drawKey()}
	case n < 11:
		r.DeleteRange = &pb.DeleteRangeRequest{Key: w.drawKey(), RangeEnd: w.drawKey()}
	case n < 14:
		r.Txn = w.drawTxn()
	case n < 17:
		revisions := []int64{head.revision, head.revision, max(1, head.compacted), 1 + w.random.Int64N(head.revision+1)}
		r.Compaction = &pb.CompactionRequest{Revision: revisions[w.random.IntN(len(revisions))]}
	case n < 19:
		r.LeaseGrant = &pb.LeaseGrantRequest{ID: w.drawLease(), TTL: 1 + w.random.Int64N(5)}
	default:
		r.LeaseRevoke = &pb.LeaseRevokeRequest{ID: w.drawLease()}
	}
	return r
}

// drawTxn may compare a version, and may put a key that it has just deleted. It puts no key twice, so a compaction at
// its revision keeps all of its events.
func (w *world) drawTxn() *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	if w.oneIn(2) {
		version := &pb.Compare_Version{Version: w.random.Int64N(3)}
		txn.Compare = []*pb.Compare{{Key: w.drawKey(), Target: pb.Compare_VERSION, TargetUnion: version}}
		txn.Failure = []*pb.RequestOp{putOp(w.drawPut(w.drawKey()))}
	}
	if w.oneIn(2) {
		deletion := &pb.DeleteRangeRequest{Key: keyOf(0), RangeEnd: w.drawKey()}
		txn.Success = []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: deletion}}}
	}
	for _, slot := range w.random.Perm(lockSlot + 1)[:1+w.random.IntN(3)] {
		txn.Success = append(txn.Success, putOp(w.drawPut(keyOf(slot))))
	}
	return txn
}
