package mvcc

import (
	"bytes"
	"encoding/binary"

	"troupe/proto"
	"troupe/storeactor/internal/keytree"
)

// keyTree is the ordered index of all keys, including deleted ones until a compaction drops them. It copies on write,
// so any number of goroutines may read a published copy without a lock while the store changes its own.
//
// Most keys are alive and have one version. Such a key is packed: its numbers are encoded in the tree's leaf, and its
// keyEntry exists only while somebody looks at it. For any other key, the leaf refers to the entry.
type keyTree keytree.Tree[*keyEntry]

func (t *keyTree) keys() *keytree.Tree[*keyEntry] { return (*keytree.Tree[*keyEntry])(t) }

// Copy returns a tree that later changes of t do not affect.
func (t *keyTree) Copy() *keyTree { return (*keyTree)(t.keys().Copy()) }

// Len returns the number of entries.
func (t *keyTree) Len() int { return t.keys().Len() }

// Set inserts or replaces the entry of a key.
func (t *keyTree) Set(e *keyEntry) {
	if !e.packable() {
		t.keys().Set(e.key, nil, e)
		return
	}
	var buffer [packedBytesMax]byte
	t.keys().Set(e.key, e.appendPacked(buffer[:0]), nil)
}

// Delete removes the entry of a key.
func (t *keyTree) Delete(key []byte) { t.keys().Delete(key) }

// Get returns the entry of a key, which the caller may keep, or nil.
func (t *keyTree) Get(key []byte) *keyEntry {
	packed, e, found := t.keys().Get(key)
	if found && e == nil {
		return new(singleEntry).unpack(bytes.Clone(key), packed)
	}
	return e
}

// Ascend calls f for each entry from a key on, in order, until f returns false. Entries are lent: a packable one and
// its key are overwritten by the next. To keep one, use entryCopier.
func (t *keyTree) Ascend(from []byte, f func(e *keyEntry) bool) {
	var lent singleEntry
	t.keys().Ascend(from, func(key, packed []byte, e *keyEntry) bool {
		if e == nil {
			e = lent.unpack(key, packed)
		}
		return f(e)
	})
}

// Deleted implements keytree.Ref.
func (e *keyEntry) Deleted() bool { return !e.alive() }

func (e *keyEntry) packable() bool { return len(e.closed) == 0 && len(e.live.versions) == 1 }

// packedBytesMax is the size of four varints and a lease.
const packedBytesMax = 4*binary.MaxVarintLen64 + 8

// appendPacked encodes a packable entry without its key. Lease IDs are large numbers, so they are not varints.
func (e *keyEntry) appendPacked(to []byte) []byte {
	v := e.live.versions[0]
	for _, n := range [...]int64{int64(v.Main), int64(v.Sub), int64(v.Main - e.live.created.Main), e.live.number} {
		to = binary.AppendUvarint(to, uint64(n))
	}
	if e.lease != 0 {
		to = binary.LittleEndian.AppendUint64(to, uint64(e.lease))
	}
	return to
}

// unpack overwrites s, which must be zero or unpacked before, with what appendPacked has encoded.
func (s *singleEntry) unpack(key, packed []byte) *keyEntry {
	var numbers [4]int64
	at := 0
	for i := range numbers {
		n := int64(packed[at])
		at++
		for shift := 7; packed[at-1] >= 0x80; shift += 7 { // the 1 cancels the continuation bit of the byte before
			n += (int64(packed[at]) - 1) << (shift & 63)
			at++
		}
		numbers[i] = n
	}
	s.only[0] = proto.Version{Main: proto.Revision(numbers[0]), Sub: proto.SubRevision(numbers[1])}
	s.key, s.lease = key, 0
	s.live.created.Main, s.live.number, s.live.versions = proto.Revision(numbers[0]-numbers[2]), numbers[3], s.only[:]
	if at < len(packed) {
		s.lease = proto.LeaseID(binary.LittleEndian.Uint64(packed[at:]))
	}
	return &s.keyEntry
}

// entryCopier turns lent entries into entries that may be kept. Its copies share allocations.
type entryCopier struct {
	entries slab[singleEntry]
	keys    slab[byte]
}

func (c *entryCopier) keep(e *keyEntry) *keyEntry {
	if !e.packable() {
		return e
	}
	s := &c.entries.take(1, bulkChunkKeys)[0]
	s.keyEntry, s.only[0] = *e, e.live.versions[0]
	s.key, s.live.versions = c.keepKey(e), s.only[:]
	return &s.keyEntry
}

func (c *entryCopier) keepKey(e *keyEntry) []byte {
	if !e.packable() {
		return e.key
	}
	return append(c.keys.take(len(e.key), bulkChunkBytes)[:0], e.key...)
}
