package raftcore

import "troupe/raftactor/internal/limits"

// awaitingSpace holds proposals for which the WAL has no preallocated space yet, although the disk is not full. That
// happens while writes in progress claim the space, or while the next segment is being prepared. A proposal waits
// here for up to the request timeout.
type awaitingSpace struct {
	// own are this member's proposals. They are in proposals.pending, but not in proposals.queued. A proposal that has
	// timed out stays in this slice with its done flag set.
	own       []*Propose
	forwarded forwardedQueue
}

// admitAwaiting queues the waiting proposals that now fit into the WAL, oldest first. If the disk has turned out to
// be full, it fails this member's proposals that do not fit, and drops the forwarded proposals that do not fit.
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

// Waiting returns the lengths of three queues: the proposals that wait for space in the WAL, the reads that wait for
// a read index, and the membership changes and leadership transfers that wait.
func (c *Core) Waiting() (space, reads, changes int) {
	return len(c.awaitingRoom.own) + len(c.awaitingRoom.forwarded.waiting), c.reads.count(),
		len(c.changes.waiting) + len(c.transfers.waiting)
}
