package mvcc

import (
	"encoding/binary"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// Removed is the set of versions that a compaction dropped from the index. It is collected key by key and taken in
// ascending order. Merging sorted runs spreads the sorting over the steps of both actors, however large the set is.
type Removed struct {
	runs sortedSet[removedRun]
}

// removedRun is packed as tightly as the index is, so that a compaction needs no more memory than it frees.
type removedRun struct {
	first proto.Version
	// rest has two varints for each further version: the distance of its main revision, and its sub revision.
	rest []byte
}

// NewRemoved returns a set of the given versions, and sorts the slice.
func NewRemoved(versions []proto.Version) Removed {
	r := Removed{newSortedSet(func(a, b removedRun) bool { return a.first.Less(b.first) })}
	r.add(versions)
	return r
}

func (r Removed) add(run []proto.Version) {
	if len(run) == 0 {
		return
	}
	slices.SortFunc(run, schema.CompareVersions)
	rest := make([]byte, 0, 3*len(run))
	for i, v := range run[1:] {
		rest = binary.AppendUvarint(rest, uint64(v.Main-run[i].Main))
		rest = binary.AppendUvarint(rest, uint64(v.Sub))
	}
	r.runs.Set(removedRun{run[0], rest})
}

// First returns the lowest version, or false if the set is empty.
func (r Removed) First() (proto.Version, bool) {
	run, ok := r.runs.Min()
	return run.first, ok
}

// DropFirst removes the lowest version.
func (r Removed) DropFirst() {
	run, _ := r.runs.PopMin()
	if len(run.rest) == 0 {
		return
	}
	step, at := packedNumber(run.rest, 0)
	sub, at := packedNumber(run.rest, at)
	next := proto.Version{Main: run.first.Main + proto.Revision(step), Sub: proto.SubRevision(sub)}
	r.runs.Set(removedRun{next, run.rest[at:]})
}
