package backupactor

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/cmd/internal/backup/continuous"
	"troupe/proto"
	"troupe/raftactor"
)

// walMatch is what a member's WAL says about a chain.
type walMatch int

const (
	// unconfirmed: no answer for now, for want of a quorum or because of an error.
	unconfirmed walMatch = iota
	ours
	foreign
	// notRetained: the WAL does not reach back to the chain's end, or the chain is empty.
	notRetained
)

// compare checks that a chain that ends with this segment holds the member's history, and that the WAL continues it.
// The state's function gets the verdict as the message compared.
//
// A cluster that is bootstrapped again with the same flags has the same ID, and soon the same indexes and terms. If it
// continued the old chain, a restore would mix two clusters. Request IDs do differ, so the WAL must hold the segment's
// anchor: if the chain's last request is 7a3 at index 90, entry 90 of the WAL must be request 7a3 too.
func (c *core) compare(h *continuous.Header) {
	c.round.candidate = h
	switch s, head := h.Segment, c.chain.head; {
	case head != nil && s.Last == head.Segment.Last && s.Anchor == head.Segment.Anchor:
		c.inState(compared{walMatch: ours})
	case c.applied < s.Last:
		c.emit(run{catchUp{}})
	default:
		c.caughtUp(nil)
	}
}

// caughtUp continues a comparison once the member has applied the candidate's entries, or all that its cluster has.
func (c *core) caughtUp(err error) {
	switch s := c.round.candidate.Segment; {
	case err != nil:
		c.inState(compared{walMatch: unconfirmed}) // a lost quorum is no failure of the archive
	case c.applied < s.Last || s.Anchor.Index == 0:
		c.inState(compared{walMatch: foreign})
	default:
		c.emit(run{compareWAL{s, min(c.applied, s.Last+1)}})
	}
}

func comparisonOf(m walCompared) compared {
	switch {
	case m.differs:
		return compared{walMatch: foreign}
	case errors.Is(m.err, raftactor.ErrNotRetained):
		return compared{walMatch: notRetained}
	case m.err != nil:
		return compared{outcome{fmt.Errorf("read the WAL: %w", m.err)}, unconfirmed}
	}
	return compared{walMatch: ours}
}

// contradicts reports whether entries from a segment's anchor on show that the segment is from another history.
func contradicts(s *continuous.Segment, entries []*raftpb.Entry) bool {
	for i, e := range entries {
		at := proto.Index(e.GetIndex())
		if at > s.Last {
			break
		}
		anchor, isRequest := lastAnchor(entries[i : i+1])
		if (isRequest || at == s.Anchor.Index) && anchor != s.Anchor ||
			at == s.Last && proto.Term(e.GetTerm()) != s.LastTerm {
			return true
		}
	}
	return false
}

// lastAnchor identifies the last of the entries that holds a request.
func lastAnchor(entries []*raftpb.Entry) (continuous.Anchor, bool) {
	for _, e := range slices.Backward(entries) {
		if id := raftactor.RequestIDOf(e); id != 0 {
			return continuous.Anchor{Index: proto.Index(e.GetIndex()), Request: id, Bytes: len(e.GetData())}, true
		}
	}
	return continuous.Anchor{}, false
}
