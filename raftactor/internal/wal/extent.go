package wal

import (
	"slices"
	"sync"

	"troupe/proto"
	"troupe/raftactor/disk"
)

// Extent is the range of entries that a log's segments hold without a gap, including entries that a start does not
// need.
type Extent struct {
	// HeldAfter is the index before the first entry of the range. Earlier entries were purged, or replaced by a leader's
	// snapshot.
	HeldAfter proto.Index
	// Last and LastTerm identify the last entry, or the leader's snapshot if no entry follows it.
	Last     proto.Index
	LastTerm proto.Term
}

// sharedExtent is an Extent that the log's owner changes, and that other goroutines may read.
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

// Extent returns the range of entries that the log holds. It may be called concurrently with the other methods. It
// does no I/O, so HeldAfter is too low if a segment that Open has not read is corrupt or holds a leader's snapshot.
func (l *Log) Extent() Extent {
	l.extent.mu.Lock()
	defer l.extent.mu.Unlock()
	return l.extent.Extent
}

// before returns the index that precedes the entry index in the segment's name.
func (s segment) before() proto.Index { return max(s.first, 1) - 1 }

// ReachBack extends r, which Inspect has read from dir, with earlier entries, so that it holds the entries after
// index as far as the segments still have them. It returns a copy, or r itself if nothing can be added. The result's
// After shows how far back the entries reach. Its AfterTerm is 0 if the entry at After was not read.
func ReachBack(d disk.Disk, dir string, r *Recovered, index proto.Index) (*Recovered, error) {
	from := max(index, r.Installed.Index+1, r.Purged+1) - 1 // read one entry more, to get the term at index
	if index >= r.After || from >= r.After {
		return r, nil
	}
	read, err := Salvage(d, dir, from)
	if err != nil {
		return nil, err
	}
	count := int(r.After - from)
	if len(read.Entries) < count { // an old segment is corrupt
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
