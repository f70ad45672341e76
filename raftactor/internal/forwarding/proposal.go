// Package forwarding keeps the proposals that a follower forwards together with their callers. Just before it sends a
// message, the transport can then leave out the proposals whose callers have stopped waiting.
package forwarding

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Caller represents whoever waits for a proposal. Any context.Context is a Caller. Err may be called from any
// goroutine, and must not block.
type Caller interface {
	// Err returns nil until the caller has stopped waiting.
	Err() error
}

// Left reports whether a caller has stopped waiting. It returns false for a nil Caller.
func Left(c Caller) bool { return c != nil && c.Err() != nil }

// Proposal is a raft message for another member, with the callers of its entries. Neither the Proposal nor anything
// that it refers to may be modified.
type Proposal struct {
	Message *raftpb.Message
	// Callers is empty, or has one element for each entry of a MsgProp.
	Callers []Caller
}

// Split divides the message in two. wanted has the entries whose callers are still waiting, and abandoned has the
// entries whose callers have left. A message that would have no entries is nil.
func (p Proposal) Split() (wanted Proposal, abandoned *raftpb.Message) {
	if !p.Abandoned() {
		return p, nil
	}
	var kept, left []*raftpb.Entry
	for i, e := range p.Message.GetEntries() {
		if Left(p.Callers[i]) {
			left = append(left, e)
			continue
		}
		kept = append(kept, e)
		wanted.Callers = append(wanted.Callers, p.Callers[i])
	}
	wanted.Message = p.with(kept)
	return wanted, p.with(left)
}

// Abandoned reports whether any of the callers has left.
func (p Proposal) Abandoned() bool { return slices.ContainsFunc(p.Callers, Left) }

// with returns a copy of the message that has the given entries, or nil if there are none. The copy keeps the message's
// Term, by which the proposer identifies this attempt to forward the entries.
func (p Proposal) with(entries []*raftpb.Entry) *raftpb.Message {
	if len(entries) == 0 {
		return nil
	}
	m := p.Message
	return &raftpb.Message{Type: m.Type, From: m.From, To: m.To, Term: m.Term, Entries: entries}
}
