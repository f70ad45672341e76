package dbread

import (
	"bytes"
	"encoding/binary"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

// At a start, the records of the key bucket are read in the order of the file's pages, but the index needs the versions
// of each key in order. So the records are merge-sorted in memory. Each reading goroutine sorts its records in runs
// that fit into the processor's cache, and packs each run into a compact encoding. One merge of all runs then fills the
// index. (If memory is short, runPile merges runs earlier too.) Filling the index in key order is also several times
// faster than inserting the keys in random order.
const (
	// RunRecordsMax and runKeyBytesMax limit the number of records that a sorter collects before it packs them into a run,
	// and the total size of their keys.
	RunRecordsMax  = 16 << 10
	runKeyBytesMax = 2 << 20
	// waitingRecordBytes is the memory that a collected record takes until it is packed, not counting its key.
	waitingRecordBytes = 80
	// runBlockBytes is the size of the blocks in which a sortedRun, a sorted batch of the key bucket's records, is stored.
	// The merge of all runs at a member's start frees each block as soon as it has read the block, which makes space for
	// the growing index.
	runBlockBytes = 16 << 10
	// packedNumbersBytesMax is the largest size of a packed record, not counting its key.
	packedNumbersBytesMax = 8 * binary.MaxVarintLen64
)

// The flags of a packed record, the compact encoding of a KeyRecord in a sortedRun. packedTombstone marks a deletion.
// Each other flag stands for fields that are left out, because they can be derived from the previous record of the run.
const (
	packedTombstone = 1 << iota
	packedSameKey
	packedNextOfLife
	packedSameLease
)

// compareRecords orders records by key, then by version.
func compareRecords(a, b *KeyRecord) int {
	if order := bytes.Compare(a.Key, b.Key); order != 0 {
		return order
	}
	switch {
	case a.Version != b.Version:
		return schema.CompareVersions(a.Version, b.Version)
	case a.Tombstone == b.Tombstone:
		return 0
	case a.Tombstone:
		return 1
	}
	return -1
}

// recordSorter turns records into sorted runs.
type recordSorter struct {
	pile    *runPile
	waiting []KeyRecord
	keys    []byte // the buffer for the keys of the records in waiting
	order   []*KeyRecord
}

// add adds a copy of a record, and packs the collected records into a run once they reach a limit.
func (s *recordSorter) add(r *KeyRecord) {
	at := len(s.keys)
	s.keys = append(s.keys, r.Key...)
	waiting := *r
	waiting.Key = s.keys[at:] // stays valid even if a later append reallocates s.keys
	s.waiting = append(s.waiting, waiting)
	bytes := int64(len(s.waiting)*waitingRecordBytes + len(s.keys))
	if len(s.waiting) == RunRecordsMax || len(s.keys) >= runKeyBytesMax || bytes >= s.pile.waitingBytesMax() {
		s.flush()
	}
}

// flush sorts and packs the waiting records into a run, and adds the run to the pile.
func (s *recordSorter) flush() {
	if len(s.waiting) == 0 {
		return
	}
	s.order = slices.Grow(s.order[:0], len(s.waiting))
	for i := range s.waiting {
		s.order = append(s.order, &s.waiting[i])
	}
	slices.SortFunc(s.order, compareRecords)
	run := &sortedRun{}
	for _, r := range s.order {
		run.pack(r)
	}
	s.pile.add(run)
	s.waiting, s.keys = s.waiting[:0], s.keys[:0]
}

// sortedRun is a sorted sequence of packed records. A packed record consists of a byte of flags, some varints, and the
// suffix in which its key differs from the previous record's key. A run is written once and read once.
type sortedRun struct {
	blocks [][]byte // each record lies within one block
	bytes  int64
	// packed is the last record that the method pack has appended. record is the last record that the method next has
	// unpacked.
	packed, record KeyRecord
}

func packedFlags(r, previous *KeyRecord) (flags byte) {
	if r.Tombstone {
		flags |= packedTombstone
	}
	if bytes.Equal(r.Key, previous.Key) {
		flags |= packedSameKey
	}
	if r.Created == previous.Created && r.Number == previous.Number+1 {
		flags |= packedNextOfLife
	}
	if r.Lease == previous.Lease {
		flags |= packedSameLease
	}
	return flags
}

func (s *sortedRun) pack(r *KeyRecord) {
	previous := &s.packed
	shared := 0
	for shared < len(previous.Key) && shared < len(r.Key) && previous.Key[shared] == r.Key[shared] {
		shared++
	}
	suffix, last := r.Key[shared:], len(s.blocks)-1
	if need := packedNumbersBytesMax + len(suffix); last < 0 || cap(s.blocks[last])-len(s.blocks[last]) < need {
		s.blocks = append(s.blocks, make([]byte, 0, max(need, runBlockBytes)))
		last++
		s.bytes += int64(cap(s.blocks[last]))
	}
	flags := packedFlags(r, previous)
	b := s.blocks[last]
	b = append(b, flags)
	number := func(n int64) { b = binary.AppendUvarint(b, uint64(n)) }
	if flags&packedSameKey != 0 {
		number(int64(r.Version.Main - previous.Version.Main))
	} else {
		number(int64(shared))
		number(int64(len(suffix)))
		b = append(b, suffix...)
		number(int64(r.Version.Main))
	}
	number(int64(r.Version.Sub))
	if flags&packedNextOfLife == 0 {
		number(int64(r.Version.Main - r.Created))
		number(r.Number)
	}
	if flags&packedSameLease == 0 {
		number(int64(r.Lease))
	}
	s.blocks[last] = b
	key := previous.Key[:shared]
	key = append(key, suffix...)
	*previous = *r
	previous.Key = key
}

// next unpacks the run's next record into s.record. It returns false at the end of the run.
func (s *sortedRun) next() bool {
	if len(s.blocks) == 0 {
		return false
	}
	flags := s.blocks[0][0]
	b, r := s.blocks[0][1:], &s.record
	number := func() int64 {
		n, size := binary.Uvarint(b)
		b = b[size:]
		return int64(n)
	}
	r.Tombstone = flags&packedTombstone != 0
	if flags&packedSameKey == 0 {
		shared, suffix := number(), number()
		r.Key = append(r.Key[:shared], b[:suffix]...)
		b = b[suffix:]
		r.Version.Main = 0
	}
	r.Version.Main += proto.Revision(number())
	r.Version.Sub = proto.SubRevision(number())
	r.Number++
	if flags&packedNextOfLife == 0 {
		r.Created = r.Version.Main - proto.Revision(number())
		r.Number = number()
	}
	if flags&packedSameLease == 0 {
		r.Lease = proto.LeaseID(number())
	}
	s.blocks[0] = b
	if len(s.blocks[0]) == 0 {
		s.blocks[0] = nil
		s.blocks = s.blocks[1:]
	}
	return true
}

// mergeRuns passes the records of all runs to f, by key and then by version. A record is valid only during the call.
func mergeRuns(runs []*sortedRun, f func(*KeyRecord)) {
	heap := slices.DeleteFunc(runs, func(s *sortedRun) bool { return !s.next() })
	slices.SortFunc(heap, func(a, b *sortedRun) int { return compareRecords(&a.record, &b.record) })
	for len(heap) > 0 {
		top := heap[0]
		f(&top.record)
		if !top.next() {
			last := len(heap) - 1
			top, heap = heap[last], heap[:last]
			if last == 0 {
				return
			}
		}
		replaceTop(heap, top)
	}
}

// replaceTop replaces the first element of the heap by run, and restores the heap's order. The next record of run
// usually belongs near the bottom of the heap. So replaceTop first moves the vacant slot all the way down, which takes
// only one comparison per level, and then moves run up from there.
func replaceTop(heap []*sortedRun, run *sortedRun) {
	hole := 0
	for child := 1; child < len(heap); child = 2*hole + 1 {
		if child+1 < len(heap) && compareRecords(&heap[child+1].record, &heap[child].record) < 0 {
			child++
		}
		heap[hole], hole = heap[child], child
	}
	for above := (hole - 1) / 2; hole > 0 && compareRecords(&run.record, &heap[above].record) < 0; above = (hole - 1) / 2 {
		heap[hole], hole = heap[above], above
	}
	heap[hole] = run
}
