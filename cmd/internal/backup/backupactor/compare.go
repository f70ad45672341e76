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

// walMatch is the result of comparing the end of a chain with the member's WAL.
type walMatch int

const (
	// unconfirmed means that the comparison is not possible now, because there is no quorum or an error occurred.
	unconfirmed walMatch = iota
	ours
	foreign
	// notRetained means that the WAL does not reach back to the chain's end.
	notRetained
)

// compare starts to check that the chain that ends with segment h holds the log of this member's own cluster, and that
// the WAL can continue the chain. The result goes to the handler of the current state (searching or standby), as the
// message compared.
//
// A cluster that is bootstrapped again with the same flags has the same cluster ID, and soon the same indexes and
// terms. If it continued the old cluster's chain, a restore would mix the two clusters. But request IDs differ between
// them. So the WAL must hold the segment's anchor, which is the chain's last entry with a request. For example, if the
// chain's last request has the ID 7a3 at index 90, then entry 90 of the WAL must be request 7a3 too.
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

// caughtUp continues the comparison of round.candidate, the last log segment of a backup chain, with the WAL. It is
// called once the member has applied the candidate's last entry, or all entries that its cluster has committed. err is
// set if the wait for those entries failed.
func (c *core) caughtUp(err error) {
	switch s := c.round.candidate.Segment; {
	case err != nil:
		c.inState(compared{walMatch: unconfirmed}) // a lost quorum is not reported as a backup failure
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

// contradicts reports whether entries of the member's WAL prove that segment s belongs to another timeline. The entries
// must begin at or after s.Anchor.Index.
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

// lastAnchor returns the anchor (index, request ID and size) of the last entry that holds a request. It returns false
// if none of the entries holds a request.
func lastAnchor(entries []*raftpb.Entry) (continuous.Anchor, bool) {
	for _, e := range slices.Backward(entries) {
		if id := raftactor.RequestIDOf(e); id != 0 {
			return continuous.Anchor{Index: proto.Index(e.GetIndex()), Request: id, Bytes: len(e.GetData())}, true
		}
	}
	return continuous.Anchor{}, false
}
