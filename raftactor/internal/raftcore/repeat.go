package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// A write that was lost with a leader is proposed again, but only on proof that its first copy can never commit.
//
//  1. Each attempt is tied to one term. A leader appends its own writes in its term. A follower marks the MsgProp with
//     its term, and the receiver appends it only as the leader of that term, and never relays it.
//  2. Terms never decrease along the log, and this member is given every committed entry in order.
//  3. So once it is given an entry of a later term without having met the write, that attempt can never commit.
//
// Suppose m2 forwards a put to m1 in term 5, m1 freezes, and m3 commits the first entry of term 6. If m3 had the put,
// it stands before that entry, and m2 has met it. Otherwise m2 sends it to m3. When m1 wakes, it may still append the
// first copy in term 5, but no majority accepts that any more.
//
// The mark is the message's Term, which a MsgProp otherwise lacks. That keeps step 1 true if m1 restarts as another
// program while the message is on its way. Every older troupe drops such a message as invalid. etcd gives it to raft,
// which ignores it in a later term, and drops it in the same term, because that term has no leader any more.
//
// An older troupe leader would drop every marked write. So a follower marks only in a term whose leader has announced
// the rule. An unmarked write may be relayed into any term, and is never repeated.
//
// A leader's snapshot breaks step 2, so it fails all writes that are under way (install.go).

// repeats is what the core knows for that rule.
type repeats struct {
	// announcedIn is the last term whose leader has announced that it takes marked proposals.
	announcedIn proto.Term
	// committedTerm is the term of the last committed entry that was matched with the proposals, and checkedTerm its
	// value at the last search for lost ones.
	committedTerm, checkedTerm proto.Term
}

// fromLeader reports whether only a leader sends this type of message, and sends it to every follower.
func fromLeader(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat
}

// announce tells a follower that this leader takes marked proposals. Raft, and so etcd, neither sets nor reads Reject
// in these messages. Appends carry it too, because a follower forwards before the first heartbeat of a term.
func announce(m *raftpb.Message) {
	if fromLeader(m) {
		m.Reject = new(true)
	}
}

// noteAnnouncement reads what announce wrote.
func (r *repeats) noteAnnouncement(m *raftpb.Message) {
	if fromLeader(m) && m.GetReject() {
		r.announcedIn = max(r.announcedIn, proto.Term(m.GetTerm()))
	}
}

// repeatable is false for what was decided on facts that another leader may outdate: a membership change, and a request
// that is bound to a term.
func (m *Propose) repeatable() bool { return m.change == nil && m.Term == 0 }

// noteAttempt records that a proposal has left the queue. term is the only one in which it can be appended, or 0 if
// that may happen in any.
func (m *Propose) noteAttempt(term proto.Term) {
	m.Entry = nil
	m.attemptTerm = 0
	if m.repeatable() {
		m.attemptTerm = term
	}
}

// forwardMarked sends a follower's queued proposals to a leader that has announced the rule. It goes around raft, which
// refuses to send a MsgProp with a term.
func (c *Core) forwardMarked(status *raft.BasicStatus) {
	p, term := &c.proposals, proto.Term(status.GetTerm())
	if c.repeats.announcedIn != term || len(p.queued) == 0 {
		return
	}
	entries := make([]*raftpb.Entry, len(p.queued))
	for i, m := range p.queued {
		entries[i] = m.Entry
		m.noteAttempt(term)
	}
	p.clearQueue()
	c.send([]*raftpb.Message{{Type: raftpb.MsgProp.Enum(), From: new(uint64(c.cfg.Member)), To: new(status.Lead),
		Term: new(uint64(term)), Entries: entries}})
}

// lost reports whether a proposal's last attempt is proven never to commit.
func (c *Core) lost(m *Propose) bool {
	return !m.done && m.Entry == nil && m.attemptTerm != 0 && m.attemptTerm < c.repeats.committedTerm
}

// repeatLost takes back the lost proposals, once for each new term in the committed log, and reports whether there were
// any. They keep their deadlines, and wait for WAL space like new ones. One whose caller has left is no repeat.
func (c *Core) repeatLost() (found bool) {
	r := &c.repeats
	if r.checkedTerm == r.committedTerm {
		return false
	}
	r.checkedTerm = r.committedTerm
	for _, m := range slices.Clone(c.proposals.order[c.proposals.head:]) {
		switch {
		case !c.lost(m):
		case m.abandoned():
			c.dropAbandoned(m)
		default:
			m.Entry = &raftpb.Entry{Data: m.data}
			c.awaitingRoom.own = append(c.awaitingRoom.own, m)
			c.tally.RepeatedProposals++
			found = true
		}
	}
	return found
}
