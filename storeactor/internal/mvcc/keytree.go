package mvcc

import (
	"bytes"
	"encoding/binary"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/keytree"
)

// keyTree is the ordered index of all keys, including deleted ones until a compaction drops them. It copies on write,
// so any number of goroutines may read a published copy without a lock while the store changes its own.
//
// Most keys have one life, ended or not, with few versions. Such a key is packed: its numbers are encoded in the
// tree's leaf, where the garbage collector need not follow them, and its keyEntry exists only while somebody looks at
// it. For any other key, the leaf refers to the entry.
type keyTree keytree.Tree[*keyEntry]

// buried is the reference of every packed key that is deleted. It only tells the tree not to count the key.
var buried = new(keyEntry)

// isPacked reports whether a key with that reference has its entry in the leaf.
func isPacked(ref *keyEntry) bool { return ref == nil || ref == buried }

func (t *keyTree) keys() *keytree.Tree[*keyEntry] { return (*keytree.Tree[*keyEntry])(t) }

// Copy returns a tree that later changes of t do not affect. That of a freed index is nil too.
func (t *keyTree) Copy() *keyTree {
	if t == nil {
		return nil
	}
	return (*keyTree)(t.keys().Copy())
}

// Len returns the number of entries.
func (t *keyTree) Len() int { return t.keys().Len() }

// Set inserts or replaces the entry of a key.
func (t *keyTree) Set(e *keyEntry) {
	if !e.packable() {
		t.keys().Set(e.key, nil, e)
		return
	}
	var buffer [packedBytesMax]byte
	t.keys().Set(e.key, e.appendPacked(buffer[:0]), e.packedRef())
}

// SetDeleted replaces a living entry by that after a deletion at v.
func (t *keyTree) SetDeleted(e *keyEntry, v proto.Version) {
	if !e.packable() {
		t.Set(e.withTombstone(v))
		return
	}
	var versions [packedEndedMax]proto.Version
	var buffer [packedBytesMax]byte
	ended := generation{created: e.live.created, number: e.live.number + 1,
		versions: append(append(versions[:0], e.live.versions...), v)}
	t.keys().Set(e.key, ended.appendPacked(buffer[:0], e.unleased), buried)
}

// Delete removes the entry of a key.
func (t *keyTree) Delete(key []byte) { t.keys().Delete(key) }

// Get returns the entry of a key, which the caller may keep, or nil.
func (t *keyTree) Get(key []byte) *keyEntry {
	packed, e, found := t.keys().Get(key)
	if found && isPacked(e) {
		return new(unpackedEntry).unpack(bytes.Clone(key), packed, e)
	}
	return e
}

// Ascend calls f for each entry from a key on, in order, until f returns false. Entries are lent: a packable one and
// its key are overwritten by the next. To keep one, use entryCopier.
func (t *keyTree) Ascend(from []byte, f func(e *keyEntry) bool) {
	var lent unpackedEntry
	t.keys().Ascend(from, func(key, packed []byte, e *keyEntry) bool {
		if isPacked(e) {
			e = lent.unpack(key, packed, e)
		}
		return f(e)
	})
}

// Deleted implements keytree.Ref.
func (e *keyEntry) Deleted() bool { return !e.alive() }

func (e *keyEntry) packable() bool {
	if e.alive() {
		return len(e.closed) == 0 && len(e.live.versions) <= packedVersionsMax
	}
	return len(e.closed) == 1 && len(e.closed[0].versions) <= packedEndedMax
}

// packedRef returns the reference of a packable entry.
func (e *keyEntry) packedRef() *keyEntry {
	if e.alive() {
		return nil
	}
	return buried
}

// packedBytesMax is the size of a count, two varints for the key and for each version, and a lease.
const packedBytesMax = 1 + (2+2*packedEndedMax)*binary.MaxVarintLen64 + 8

// packedUnleased is the bit of the count that holds keyEntry.unleased.
const packedUnleased = 0x80

// appendPacked encodes a packable entry without its key. Lease IDs are large numbers, so they are not varints.
func (e *keyEntry) appendPacked(to []byte) []byte {
	to = e.generation(0).appendPacked(to, e.unleased)
	if e.lease != 0 {
		to = binary.LittleEndian.AppendUint64(to, uint64(e.lease))
	}
	return to
}

// appendPacked encodes each main revision relative to the one before it, and the first to the creation.
func (g *generation) appendPacked(to []byte, unleased bool) []byte {
	before := g.created.Main
	count := byte(len(g.versions))
	if unleased {
		count |= packedUnleased
	}
	to = append(to, count)
	to = binary.AppendUvarint(binary.AppendUvarint(to, uint64(before)), uint64(g.number))
	for _, v := range g.versions {
		to = binary.AppendUvarint(binary.AppendUvarint(to, uint64(v.Main-before)), uint64(v.Sub))
		before = v.Main
	}
	return to
}

// unpackedEntry is a packable entry and its versions in one allocation.
type unpackedEntry struct {
	keyEntry
	ended    [1]generation
	versions [packedEndedMax]proto.Version
}

// unpack overwrites u, which must be zero or unpacked before, with what appendPacked has encoded.
func (u *unpackedEntry) unpack(key, packed []byte, ref *keyEntry) *keyEntry {
	count := int(packed[0] &^ packedUnleased)
	u.unleased = packed[0]&packedUnleased != 0
	main, at := packedNumber(packed, 1)
	u.key, u.closed, u.lease, u.live.created.Main = key, nil, 0, proto.Revision(main)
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
	if ref == buried {
		u.ended[0] = u.live
		u.closed, u.live = u.ended[:], generation{}
	}
	return &u.keyEntry
}

// ownClosed returns the closed generations of an entry that may be lent, for an entry that stays.
func (e *keyEntry) ownClosed() []generation {
	if e.alive() || !e.packable() {
		return e.closed
	}
	ended := e.closed[0]
	ended.versions = slices.Clone(ended.versions)
	return []generation{ended}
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
	entries     slab[keyEntry]
	generations slab[generation]
	versions    slab[proto.Version]
	keys        slab[byte]
}

func (c *entryCopier) keep(e *keyEntry) *keyEntry {
	if !e.packable() {
		return e
	}
	kept := &c.entries.take(1, bulkChunkKeys)[0]
	*kept = *e
	if !e.alive() {
		kept.closed = append(c.generations.take(1, bulkChunkKeys)[:0], e.closed...)
	}
	g, lent := kept.generation(0), e.generation(0).versions
	kept.key, g.versions = c.keepKey(e), c.versions.take(len(lent), copiedVersions)
	copy(g.versions, lent)
	return kept
}

func (c *entryCopier) keepKey(e *keyEntry) []byte {
	if !e.packable() {
		return e.key
	}
	return append(c.keys.take(len(e.key), bulkChunkBytes)[:0], e.key...)
}
