package wal

import (
	"slices"
	"sync"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// Extent says which entries a log's segments hold without a gap, including those that a start no longer needs.
type Extent struct {
	// HeldAfter is the index before the first of them. Earlier ones were purged, or replaced by a leader's snapshot.
	HeldAfter proto.Index
	// Last and LastTerm identify the last entry, or the leader's snapshot if no entry follows it.
	Last     proto.Index
	LastTerm proto.Term
}

// sharedExtent is an Extent that the log's owner changes, and that others may read.
type sharedExtent struct {
	mu sync.Mutex
	Extent
}

func (e *sharedExtent) endAt(index proto.Index, term proto.Term) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.Last, e.LastTerm = index, term
}

func (e *sharedExtent) dropThrough(index proto.Index) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.HeldAfter = max(e.HeldAfter, index)
}

// Extent may be called concurrently with the other methods. It does no I/O, so HeldAfter is too low if a segment that
// Open has not read holds damage or a leader's snapshot.
func (l *Log) Extent() Extent {
	l.extent.mu.Lock()
	defer l.extent.mu.Unlock()
	return l.extent.Extent
}

// before returns the index before the first entry that the segment was to begin with.
func (s segment) before() proto.Index { return max(s.first, 1) - 1 }

// ReachBack returns r, which Inspect has read from dir, with the earlier entries that the segments still hold, back to
// those after index. The result's After says how far they reach. Its AfterTerm is 0 if that entry is gone.
func ReachBack(d disk.Disk, dir string, r *Recovered, index proto.Index) (*Recovered, error) {
	from := max(index, r.Installed.Index+1, r.Purged+1) - 1 // one more, for the term at index
	if index >= r.After || from >= r.After {
		return r, nil
	}
	read, err := Salvage(d, dir, from)
	if err != nil {
		return nil, err
	}
	count := int(r.After - from)
	if len(read.Entries) < count { // damage in an old segment
		return r, nil
	}
	longer := *r
	longer.Entries = slices.Concat(read.Entries[:count], r.Entries)
	longer.After, longer.AfterTerm = from, 0
	if from == r.Installed.Index {
		longer.AfterTerm = r.Installed.Term
	}
	longer.OmittedChanges, longer.OmittedV2 = nil, nil
	return &longer, nil
}
