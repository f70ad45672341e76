package walmatch

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"troupe/proto"
	"troupe/raftactor"
)

// ErrOtherTimeline means that two members' files cannot both come from one raft log.
var ErrOtherTimeline = errors.New("they hold different histories")

// Position is where a log ends.
type Position struct {
	Term  proto.Term
	Index proto.Index
}

// EndOf returns the term and the index of a WAL's last entry.
func EndOf(wal *raftactor.Recovered) Position { return Position{wal.TermAt(wal.Last()), wal.Last()} }

// Compare orders logs as a raft election does: by the last term, and then by the last index. A longer log of an earlier
// term is behind, because it ends with entries that a later leader has replaced.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index))
}

func (p Position) String() string { return fmt.Sprintf("index %d of term %d", p.Index, p.Term) }

// SameTimeline returns an error that wraps ErrOtherTimeline if the WALs of two members contradict each other.
func SameTimeline(a, b *raftactor.Recovered) error {
	if a.Meta.Cluster != b.Meta.Cluster {
		return fmt.Errorf("%w: they are of the clusters %s and %s", ErrOtherTimeline, a.Meta.Cluster, b.Meta.Cluster)
	}
	// Two WALs that hold parts of the same raft log cannot differ at an index where both have the same term, because a
	// leader writes one entry per index. Nor can they differ at an index that both have committed, because no leader
	// replaces a committed entry.
	if i := firstDifference(a, b); i > 0 && (a.TermAt(i) == b.TermAt(i) || i <= min(commitOf(a), commitOf(b))) {
		return fmt.Errorf("%w: their entries at index %d differ", ErrOtherTimeline, i)
	}
	return nil
}

// firstDifference returns the first index at which two WALs are known to hold different entries, or 0.
func firstDifference(a, b *raftactor.Recovered) proto.Index {
	first := max(a.After, b.After)
	for i := first; i <= min(a.Last(), b.Last()); i++ {
		x, y := a.TermAt(i), b.TermAt(i)
		if x != 0 && y != 0 && x != y {
			return i
		}
		if i > first && !bytes.Equal(a.Entries[i-a.After-1].GetData(), b.Entries[i-b.After-1].GetData()) {
			return i
		}
	}
	return 0
}

func commitOf(wal *raftactor.Recovered) proto.Index { return proto.Index(wal.HardState.GetCommit()) }
