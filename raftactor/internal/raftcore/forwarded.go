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

// forwardedQueue holds the proposals that other members have forwarded, until raft can take them. Normally that is at
// the end of the turn, in one append with this member's own proposals.
//
// Raft silently drops a proposal while there is no leader or during a leadership transfer, and drops a membership
// change while another is pending. Waiting in this queue saves the proposer a timeout in those cases. Each proposal
// is passed to raft at most once.
type forwardedQueue struct {
	waiting []forwardedEntry
	bytes   int64
}

type forwardedEntry struct {
	entry *raftpb.Entry
	// deadline is the tick by which the proposer will have timed out.
	deadline int
	// term is the term with which the proposer marked the entry (repeat.go). Only the leader of that term may append the
	// entry. If term is 0, the entry may be relayed to any leader.
	term proto.Term
}

// remove removes the entries for which gone returns true. It calls gone in the order of arrival.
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

// onForwarded queues the proposals of another member. Raft's protocol has no way to reject a proposal. So a proposal
// that neither fits into the WAL nor can wait for space is dropped, and its proposer times out.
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

// hasSpaceForForwarded reports whether a forwarded proposal fits into the WAL. The WAL keeps a reserve of space for the
// entries that must get through on a full disk, such as deletions. As with a local proposal, the kind of request
// decides how much of that reserve it may use. The request is decoded only if it does not fit without the reserve.
func (c *Core) hasSpaceForForwarded(e *raftpb.Entry) bool {
	bytes := int64(logentry.Bytes(e))
	if c.claimRoom(bytes, walactor.UseClient) {
		return true
	}
	r, err := logentry.DecodeCommitted(e.GetData())
	return !logentry.IsConfChange(e) && err == nil && r != nil && c.claimRoom(bytes, useOf(&Propose{Request: r}))
}

// takeForwarded removes and returns the forwarded proposals that raft can take now. leaderTerm is the term in which
// this member leads, or 0 if it does not lead. A proposal that its proposer has restricted to another term
// (forwardedEntry.term) is dropped. The proposer can then safely send it again (repeat.go).
func (c *Core) takeForwarded(leaderTerm proto.Term) []*raftpb.Entry {
	leads := leaderTerm != 0
	entries := make([]*raftpb.Entry, 0, len(c.forwarded.waiting)+len(c.proposals.queued))
	unapplied := int64(-1) // unapplied bytes in the log; computed at the first large entry
	c.forwarded.remove(func(f forwardedEntry) bool {
		if f.term != 0 && f.term != leaderTerm {
			return true
		}
		// Followers may apply sooner than their leader, and so forward more bytes than raft accepts. Raft would then drop
		// the whole batch, so large entries wait here until the leader has applied more.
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

// uncheckedMark is put into the Index of a forwarded membership change if the proposer runs with
// --strict-reconfig-check=false. A proposed entry otherwise has no Index, and every leader overwrites the field when
// it appends the entry.
const uncheckedMark = 1

// permitsForwarded reports whether the leader may append a membership change that another member has forwarded. It
// repeats the proposer's checks, because the proposer may have seen an older membership.
//
// Suppose m1 leads four voters, of which m4 is down, and m2 and m3 remove themselves at the same time. Each of them
// sees three reachable voters, and so a quorum without itself. Only m1 sees that the second change would leave just
// m1 and m4.
//
// A change that apply will reject as invalid is permitted, because that is how its proposer gets the error. A valid
// change that fails the checks stays queued until it passes or its proposer has timed out. The leader may have
// connected to a new voter a moment later than the proposer did, and that must not make an operator's next step time
// out.
func (c *Core) permitsForwarded(e *raftpb.Entry) bool {
	cc := &raftpb.ConfChange{}
	actors.Must(pb.Unmarshal(e.GetData(), cc) == nil, "a validated conf change cannot be decoded")
	context, err := membership.ValidateConfChange(c.members, cc, c.cfg.LearnersMax)
	if err != nil {
		return true // the invalid change has no effect, and its proposer gets the error when it applies the entry
	}
	ch := &MemberChange{Kind: cc.GetType(), ID: proto.MemberID(cc.GetNodeId()), Promotes: context.IsPromote,
		forwarded: true}
	return c.changeError(ch, c.cfg.Strict && e.GetIndex() != uncheckedMark) == nil
}

// onUndelivered takes back this member's proposals that the transport could not deliver. They are queued again at the
// next tick or when a new leader is known, not at once, because the unreachable leader is still the only known leader.
// A membership change is not queued again, because its checks would be out of date. It is dropped if its caller has
// left, and is otherwise left to time out.
//
// A message can be returned after its proposals were already repeated in a later term. The message's Term then differs
// from attemptTerm, the term of the latest attempt, and the returned copy is ignored.
func (c *Core) onUndelivered(returned *raftpb.Message) {
	mark := proto.Term(returned.GetTerm())
	for _, e := range returned.GetEntries() {
		switch m := c.proposals.proposerOf(e); {
		case m == nil || m.Entry != nil:
		case m.change != nil && m.abandoned():
			c.dropAbandoned(m) // so that the next change need not wait until this change times out
		case m.change == nil && m.attemptTerm == mark:
			m.Entry = e
			c.undelivered = append(c.undelivered, m)
		}
	}
}

// sweepForwarded queues this member's undelivered proposals again, and drops forwarded proposals whose deadline has
// passed. It runs at each tick, and when a new leader becomes known.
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
