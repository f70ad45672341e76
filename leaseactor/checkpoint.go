package leaseactor

import (
	"slices"

	"troupe/proto"
)

// Checkpoints store how much of a lease is left, so that a new leader does not begin with all of it. They are sent
// only when the operator says that every member clears them on renewal (design 4.8): an etcd leader whose
// LeaseCheckpoint gate is off does not, and would let leases expire whose clients were told the full time. The gate
// is off by default; then only the last part of this file does anything: a remainder that an earlier leader has
// stored is cleared when its lease is renewed, else a later leader would begin with it.

// armCheckpoint plans the next checkpoint of a lease that lives long enough to have one.
func (c *core) armCheckpoint(l *lease) {
	if c.checkpointTicks > 0 && tick(l.ttl)*c.ticksPerSecond > c.checkpointTicks {
		c.wheel.arm(&l.checkpoint, c.wheel.now+c.checkpointTicks)
	}
}

// clearCheckpoint proposes to clear a checkpoint that a renewal has outdated. The renewal waits for that: if the leader
// changed first, the next one would start from the checkpoint although the client was promised the full time.
func (c *core) clearCheckpoint(l *lease) {
	if l.remaining == 0 || l.clearing {
		return
	}
	l.clearing = true
	c.wheel.arm(&l.checkpoint, c.wheel.now+clearRetryTicks)
	c.emit(saveRemaining{term: c.term, leases: []proto.Lease{{ID: l.id}}})
}

// checkpointed takes an applied checkpoint. One that clears resumes the renewals that waited for it.
func (c *core) checkpointed(l *lease, remaining int64) {
	if remaining != 0 {
		l.remaining = remaining
		return
	}
	if !l.clearing {
		return // a repeated proposal; a newer checkpoint may be on its way
	}
	l.remaining, l.clearing = 0, false
	l.checkpoint.disarm()
	c.armCheckpoint(l)
	if waiters := l.waiters; len(waiters) > 0 {
		l.waiters = nil
		c.waiting -= len(waiters)
		c.renew(l.id, waiters, c.trusted())
	}
}

// saveDue emits the checkpoints of this tick, in entries of bounded size.
func (c *core) saveDue() {
	var list []proto.Lease
	for _, l := range c.due {
		left := l.expiry - c.wheel.now
		if c.leases[l.id] != l || l.state != leaseLive || left <= 0 {
			continue
		}
		if l.clearing {
			list = append(list, proto.Lease{ID: l.id})
			c.wheel.arm(&l.checkpoint, c.wheel.now+clearRetryTicks)
			continue
		}
		seconds := int64((left + c.ticksPerSecond - 1) / c.ticksPerSecond)
		l.remaining = min(seconds, l.ttl)
		list = append(list, proto.Lease{ID: l.id, Remaining: l.remaining})
		c.armCheckpoint(l)
	}
	c.due = nil
	for leases := range slices.Chunk(list, checkpointsPerEntryMax) {
		c.emit(saveRemaining{term: c.term, leases: leases})
	}
}
