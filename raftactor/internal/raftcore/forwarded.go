package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	pb "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/raftactor/internal/limits"
	"troupe/raftactor/internal/logentry"
	"troupe/raftactor/internal/membership"
	"troupe/raftactor/internal/walactor"
)

// forwardedQueue holds the proposals of other members until raft takes them, normally at the end of the turn, in one
// append with this member's own. Raft drops a proposal in silence while there is no leader or leadership is being
// transferred, and a membership change while another is pending; waiting here saves the proposer a timeout. Each is
// given to raft at most once.
type forwardedQueue struct {
	waiting []forwardedEntry
	bytes   int64
}

type forwardedEntry struct {
	entry *raftpb.Entry
	// deadline is the tick by which its proposer has given up.
	deadline int
	// term is the proposer's mark: only the leader of that term may append it. Without one, it is relayed to any leader.
	term proto.Term
}

// remove takes out the entries for which gone is true, asking in order of arrival.
func (q *forwardedQueue) remove(gone func(forwardedEntry) bool) {
	q.waiting = slices.DeleteFunc(q.waiting, func(f forwardedEntry) bool {
		if !gone(f) {
			return false
		}
		q.bytes -= int64(logentry.Bytes(f.entry))
		return true
	})
}

func (q *forwardedQueue) add(f forwardedEntry) {
	q.waiting = append(q.waiting, f)
	q.bytes += int64(logentry.Bytes(f.entry))
}

// onForwarded queues the proposals of another member. The protocol has no way to refuse one: what can neither fit nor
// wait is dropped, and its proposer times out.
func (c *Core) onForwarded(m *raftpb.Message) {
	for _, e := range m.GetEntries() {
		switch f := (forwardedEntry{e, c.now + c.cfg.RequestTicks, proto.Term(m.GetTerm())}); {
		case c.forwarded.bytes < limits.ForwardedBytesMax && c.hasSpaceForForwarded(e):
			c.forwarded.add(f)
		case !c.room.Full && c.awaitingRoom.forwarded.bytes < limits.ForwardedBytesMax:
			c.awaitingRoom.forwarded.add(f)
		}
	}
}

// hasSpaceForForwarded applies the WAL's reserve to a forwarded proposal as to a local one. The request is decoded only
// when the answer depends on it.
func (c *Core) hasSpaceForForwarded(e *raftpb.Entry) bool {
	bytes := int64(logentry.Bytes(e))
	if c.claimRoom(bytes, walactor.UseClient) {
		return true
	}
	r, err := logentry.DecodeCommitted(e.GetData())
	return !logentry.IsConfChange(e) && err == nil && r != nil && c.claimRoom(bytes, useOf(&Propose{Request: r}))
}

// takeForwarded removes and returns the forwarded proposals that raft takes now. leaderTerm is the term in which this
// member leads, or 0. Proposals that are marked with another term are dropped: their proposers repeat them.
func (c *Core) takeForwarded(leaderTerm proto.Term) []*raftpb.Entry {
	leads := leaderTerm != 0
	entries := make([]*raftpb.Entry, 0, len(c.forwarded.waiting)+len(c.proposals.queued))
	unapplied := int64(-1) // counted for the first large entry
	c.forwarded.remove(func(f forwardedEntry) bool {
		if f.term != 0 && f.term != leaderTerm {
			return true
		}
		// Followers may apply sooner than their leader, and so send more than raft takes: it would drop the whole batch.
		if size := len(f.entry.GetData()); leads && size > limits.WindowFreeBytes {
			if unapplied < 0 {
				unapplied = c.log.bytesAfter(uint64(c.consumed))
			}
			if unapplied >= int64(c.cfg.Bytes.Pending()/2) {
				return false
			}
			unapplied += int64(size)
		}
		if leads && logentry.IsConfChange(f.entry) {
			if !c.mayChange() || !c.permitsForwarded(f.entry) {
				return false
			}
			c.changes.forwarded = true
			f.entry = &raftpb.Entry{Type: f.entry.Type, Data: membership.WithLearnerFlag(c.members, f.entry.Data)}
		}
		entries = append(entries, f.entry)
		return true
	})
	return entries
}

// uncheckedMark is the Index of a proposed change whose proposer runs with --strict-reconfig-check=false. A proposal
// otherwise has none, and every leader overwrites it when it appends the entry.
const uncheckedMark = 1

// permitsForwarded repeats the checks of another member's change, whose proposer may have seen an older membership.
//
// Suppose m1 leads four voters, of which m4 is down, and m2 and m3 each remove themselves at once. Both see three
// voters that answer, and so a quorum without them. Only m1 sees that the second change would leave m1 and m4.
//
// A change that fails waits, until it passes or its proposer has given up. The leader may have reached a new voter a
// moment later than the proposer has, and must not make an operator's next step time out for that.
func (c *Core) permitsForwarded(e *raftpb.Entry) bool {
	cc := &raftpb.ConfChange{}
	actors.Must(pb.Unmarshal(e.GetData(), cc) == nil, "a validated conf change cannot be decoded")
	context, err := membership.ValidateConfChange(c.members, cc, c.cfg.LearnersMax)
	if err != nil {
		return true // it changes nothing, and its proposer learns the reason when it applies the entry
	}
	ch := &MemberChange{Kind: cc.GetType(), ID: proto.MemberID(cc.GetNodeId()), Promotes: context.IsPromote,
		forwarded: true}
	return c.changeError(ch, c.cfg.Strict && e.GetIndex() != uncheckedMark) == nil
}

// onUndelivered takes back this member's proposals that never left it. They wait for the next tick, because the leader
// that could not be reached is still the only one known. Membership changes are left to their timeout: their checks
// would be out of date.
//
// A message can come back after its proposals were repeated in a later term. Its mark tells it from that attempt.
func (c *Core) onUndelivered(returned *raftpb.Message) {
	mark := proto.Term(returned.GetTerm())
	for _, e := range returned.GetEntries() {
		switch m := c.proposals.proposerOf(e); {
		case m == nil || m.Entry != nil:
		case m.change != nil && m.abandoned():
			c.dropAbandoned(m) // the next change need not wait for its timeout
		case m.change == nil && m.attemptTerm == mark:
			m.Entry = e
			c.undelivered = append(c.undelivered, m)
		}
	}
}

// sweepForwarded runs at each tick: it queues undelivered proposals again and forgets forwarded ones that are too old.
func (c *Core) sweepForwarded() {
	for _, m := range c.undelivered {
		if !m.done {
			c.proposals.queue(m)
		}
	}
	c.undelivered = nil
	late := func(f forwardedEntry) bool { return f.deadline <= c.now }
	c.forwarded.remove(late)
	c.awaitingRoom.forwarded.remove(late)
}
