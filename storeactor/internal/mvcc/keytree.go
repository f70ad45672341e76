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
// Most keys are alive, have no tombstone and have few versions. Such a key is packed: its numbers are encoded in the
// tree's leaf, where the garbage collector need not follow them, and its keyEntry exists only while somebody looks at
// it. For any other key, the leaf refers to the entry.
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
		return new(unpackedEntry).unpack(bytes.Clone(key), packed)
	}
	return e
}

// Ascend calls f for each entry from a key on, in order, until f returns false. Entries are lent: a packable one and
// its key are overwritten by the next. To keep one, use entryCopier.
func (t *keyTree) Ascend(from []byte, f func(e *keyEntry) bool) {
	var lent unpackedEntry
	t.keys().Ascend(from, func(key, packed []byte, e *keyEntry) bool {
		if e == nil {
			e = lent.unpack(key, packed)
		}
		return f(e)
	})
}

// Deleted implements keytree.Ref.
func (e *keyEntry) Deleted() bool { return !e.alive() }

func (e *keyEntry) packable() bool {
	return len(e.closed) == 0 && e.alive() && len(e.live.versions) <= packedVersionsMax
}

// packedBytesMax is the size of a count, two varints for the key and for each version, and a lease.
const packedBytesMax = 1 + (2+2*packedVersionsMax)*binary.MaxVarintLen64 + 8

// appendPacked encodes a packable entry without its key. Each main revision is relative to the one before it, and the
// first to the creation. Lease IDs are large numbers, so they are not varints.
func (e *keyEntry) appendPacked(to []byte) []byte {
	before := e.live.created.Main
	to = append(to, byte(len(e.live.versions)))
	to = binary.AppendUvarint(binary.AppendUvarint(to, uint64(before)), uint64(e.live.number))
	for _, v := range e.live.versions {
		to = binary.AppendUvarint(binary.AppendUvarint(to, uint64(v.Main-before)), uint64(v.Sub))
		before = v.Main
	}
	if e.lease != 0 {
		to = binary.LittleEndian.AppendUint64(to, uint64(e.lease))
	}
	return to
}

// unpackedEntry is a packable entry and its versions in one allocation.
type unpackedEntry struct {
	keyEntry
	versions [packedVersionsMax]proto.Version
}

// unpack overwrites u, which must be zero or unpacked before, with what appendPacked has encoded.
func (u *unpackedEntry) unpack(key, packed []byte) *keyEntry {
	count := int(packed[0])
	main, at := packedNumber(packed, 1)
	u.key, u.lease, u.live.created.Main = key, 0, proto.Revision(main)
	u.live.number, at = packedNumber(packed, at)
	u.live.versions = u.versions[:count:count]
	for i := range u.live.versions {
		var step, sub int64
		step, at = packedNumber(packed, at)
		sub, at = packedNumber(packed, at)
		main += step
		u.versions[i] = proto.Version{Main: proto.Revision(main), Sub: proto.SubRevision(sub)}
	}
	if at < len(packed) {
		u.lease = proto.LeaseID(binary.LittleEndian.Uint64(packed[at:]))
	}
	return &u.keyEntry
}

// packedNumber returns the varint at an offset and the offset behind it. Unlike binary.Uvarint it is inlined.
func packedNumber(packed []byte, at int) (n int64, next int) {
	n = int64(packed[at])
	for shift := 7; packed[at] >= 0x80; shift += 7 { // the 1 cancels the continuation bit of the byte before
		at++
		n += (int64(packed[at]) - 1) << (shift & 63)
	}
	return n, at + 1
}

// entryCopier turns lent entries into entries that may be kept. Its copies share allocations.
type entryCopier struct {
	entries  slab[keyEntry]
	versions slab[proto.Version]
	keys     slab[byte]
}

func (c *entryCopier) keep(e *keyEntry) *keyEntry {
	if !e.packable() {
		return e
	}
	kept := &c.entries.take(1, bulkChunkKeys)[0]
	*kept = *e
	kept.key, kept.live.versions = c.keepKey(e), c.versions.take(len(e.live.versions), copiedVersions)
	copy(kept.live.versions, e.live.versions)
	return kept
}

func (c *entryCopier) keepKey(e *keyEntry) []byte {
	if !e.packable() {
		return e.key
	}
	return append(c.keys.take(len(e.key), bulkChunkBytes)[:0], e.key...)
}
