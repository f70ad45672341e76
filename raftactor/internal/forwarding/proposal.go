// Package forwarding keeps forwarded proposals together with their callers, so that a transport can leave out at the
// last moment those whose callers have left.
package forwarding

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Caller is whoever waits for a proposal. A context.Context is one. It is asked from any goroutine, and must not wait.
type Caller interface {
	// Err is nil until the caller has left.
	Err() error
}

// Left reports whether a caller has left. A nil one never does.
func Left(c Caller) bool { return c != nil && c.Err() != nil }

// Proposal is a message to another member. Neither it nor its parts may be changed.
type Proposal struct {
	Message *raftpb.Message
	// Callers is empty, or has one element for each entry of a MsgProp.
	Callers []Caller
}

// Split divides the message into the entries that may be sent now, and those whose callers have left. A message that
// would have no entries is nil.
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

// with returns the proposal with other entries. It keeps the term, which is the mark of the attempt.
func (p Proposal) with(entries []*raftpb.Entry) *raftpb.Message {
	if len(entries) == 0 {
		return nil
	}
	m := p.Message
	return &raftpb.Message{Type: m.Type, From: m.From, To: m.To, Term: m.Term, Entries: entries}
}
