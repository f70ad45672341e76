package raftcore

import "troupe/raftactor/internal/limits"

// awaitingSpace holds proposals for which the WAL has no preallocated space yet, although its disk is not full: writes
// are under way, or the next segment is being prepared. They wait for up to the request timeout.
type awaitingSpace struct {
	// own are pending but not queued. Those that have timed out are done.
	own       []*Propose
	forwarded forwardedQueue
}

// admitAwaiting queues the waiting proposals that fit by now, oldest first. If the disk has turned out to be full, it
// refuses or drops the others.
func (c *Core) admitAwaiting() {
	a := &c.awaitingRoom
	for ; len(a.own) > 0; a.own[0], a.own = nil, a.own[1:] {
		m := a.own[0]
		if m.done {
			continue
		}
		if err := c.roomError(m); err == nil {
			c.proposals.queue(m)
		} else if c.room.Full {
			c.fail(m, err)
		} else {
			break
		}
	}
	blocked := false
	a.forwarded.remove(func(f forwardedEntry) bool {
		if !blocked && c.forwarded.bytes < limits.ForwardedBytesMax && c.hasSpaceForForwarded(f.entry) {
			c.forwarded.add(f)
			return true
		}
		blocked = !c.room.Full
		return c.room.Full
	})
}

// Waiting counts the proposals that wait for space in the WAL, the reads that wait for their index, and the membership
// changes and leader transfers that wait for their turn.
func (c *Core) Waiting() (space, reads, changes int) {
	return len(c.awaitingRoom.own) + len(c.awaitingRoom.forwarded.waiting), c.reads.count(),
		len(c.changes.waiting) + len(c.transfers.waiting)
}
