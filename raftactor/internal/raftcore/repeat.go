package raftcore

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
)

// A write that was lost with a leader is proposed again, but only if it is proven that the first copy can never
// commit. The proof has three steps:
//  1. Each attempt is tied to one term. A leader appends its own writes in its term. A follower marks its MsgProp
//     with its term. The receiver appends a marked proposal only as the leader of that term, and never relays it.
//  2. Terms never decrease along the log, and the proposer sees every committed entry in order.
//  3. So once the proposer sees a committed entry of a later term without having seen the write, that attempt can
//     never commit.
//
// Suppose m2 forwards a put to m1 in term 5, m1 freezes, and m3 commits the first entry of term 6. If m3 had the put,
// the put precedes that entry, and m2 has seen it. Otherwise m2 sends the put to m3. When m1 wakes, it may still
// append the first copy in term 5, but no majority accepts that append any more.
//
// The mark is the message's Term field, which a MsgProp otherwise lacks. That keeps step 1 true if m1 restarts as
// another program while the message is in flight. A version of troupe that predates the mark drops such a message as
// invalid. etcd passes the message to raft. Raft ignores it in a later term, and drops it in the same term, because
// that term has lost its leader.
//
// A leader that runs an older troupe would drop every marked write. So a follower marks writes only in a term whose
// leader has announced that it accepts them. A write that was forwarded without the mark may be relayed into any term,
// so it is never repeated once it may have arrived.
//
// A snapshot from the leader breaks step 2, so installing one fails all writes that are in flight (install.go).

// repeats is the state that is needed to prove that a write was lost, so that it can be proposed again.
type repeats struct {
	// announcedIn is the last term whose leader has announced that it accepts proposals marked with a term.
	announcedIn proto.Term
	// committedTerm is the term of the last committed entry that has been matched against the pending proposals.
	// checkedTerm is the value that committedTerm had when repeatLost last searched for lost proposals.
	committedTerm, checkedTerm proto.Term
}

// fromLeader reports whether m is an append or a heartbeat. Only a leader sends those, and every follower gets them.
func fromLeader(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat
}

// announce sets Reject in an append or a heartbeat, to tell the follower that this leader accepts a MsgProp whose Term
// is set, which restricts its proposals to that term. Raft, and so etcd, neither sets nor reads Reject in these
// messages. Appends carry the flag too, because a follower may forward proposals before the first heartbeat of a term.
func announce(m *raftpb.Message) {
	if fromLeader(m) {
		m.Reject = new(true)
	}
}

// noteAnnouncement records the term of m if the leader has flagged m with announce.
func (r *repeats) noteAnnouncement(m *raftpb.Message) {
	if fromLeader(m) && m.GetReject() {
		r.announcedIn = max(r.announcedIn, proto.Term(m.GetTerm()))
	}
}

// repeatable reports whether the proposal may be proposed again under another leader. A membership change and a request
// that only the leader of one term may propose (Propose.Term) may not, because they were decided on facts that another
// leader may have changed.
func (m *Propose) repeatable() bool { return m.change == nil && m.Term == 0 }

// noteAttempt records that the proposal has been passed to raft or sent to the leader. term is the only term in which
// this attempt can be appended, or 0 if it can be appended in any term.
func (m *Propose) noteAttempt(term proto.Term) {
	m.Entry = nil
	m.attemptTerm = 0
	if m.repeatable() {
		m.attemptTerm = term
	}
}

// forwardMarked sends a follower's queued proposals to the leader, marked with the current term in the message's Term
// field. Only the leader of that term may append them, which makes it safe to repeat them if they are lost.
// forwardMarked does nothing unless that leader has announced that it accepts marked proposals. The message bypasses
// raft, which refuses to send a MsgProp with a term.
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

// repeatLost queues the proposals again whose last attempt can never commit, and reports whether there were any. It
// searches once for each new term in the committed log. The proposals keep their deadlines, and wait for WAL space
// like new proposals. A lost proposal whose caller has left is dropped, and not counted as repeated.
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
