package mvcc

import (
	"bytes"
	"encoding/binary"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/keytree"
)

// keyTree is the ordered index of all keys. It includes deleted keys until a compaction drops them. The tree copies on
// write, so any number of goroutines may read a published copy without a lock, while the store changes its own copy.
//
// Most keys were created only once, may have been deleted since, and have few versions. Such a key is packed: the
// numbers of its entry are encoded in the bytes of the tree's leaf, where the garbage collector has no pointers to
// follow. A keyEntry for a packed key exists only while a reader uses it. For any other key, the leaf has a pointer to
// the keyEntry.
type keyTree keytree.Tree[*keyEntry]

// buried is the placeholder that the tree stores as the reference of every deleted key that is packed, which means that
// the key's entry is encoded in the bytes of a leaf. Its only purpose is to keep the tree from counting the key as
// live.
var buried = new(keyEntry)

// isPacked reports whether a key with the given reference is packed, so that its entry is encoded in the tree's leaf.
func isPacked(ref *keyEntry) bool { return ref == nil || ref == buried }

func (t *keyTree) keys() *keytree.Tree[*keyEntry] { return (*keytree.Tree[*keyEntry])(t) }

// Copy returns a tree that later changes of t do not affect. If t is nil because the index was freed, Copy returns nil.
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

// SetDeleted records the deletion of a key at version v. e is the key's current entry, which must be alive.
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

// Get returns the entry of a key, or nil if the index does not have the key. The caller may keep the entry.
func (t *keyTree) Get(key []byte) *keyEntry {
	packed, e, found := t.keys().Get(key)
	if found && isPacked(e) {
		return new(unpackedEntry).unpack(bytes.Clone(key), packed, e)
	}
	return e
}

// Ascend calls f in key order for each entry, beginning at the key from, until f returns false. The entries are only
// lent to f: an entry that was decoded from the bytes of a leaf, including the key's bytes, is overwritten for the next
// call. To keep an entry, copy it with entryCopier.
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

// packedRef returns the reference that the tree stores for a packed key: nil if the key is alive, and buried if it is
// deleted.
func (e *keyEntry) packedRef() *keyEntry {
	if e.alive() {
		return nil
	}
	return buried
}

// packedBytesMax is the largest size of a keyEntry that is encoded in the bytes of an index leaf. The encoding has one
// byte for the number of versions, two varints for the key's creation revision and version number, two varints for each
// version, and 8 bytes for the lease.
const packedBytesMax = 1 + (2+2*packedEndedMax)*binary.MaxVarintLen64 + 8

// packedUnleased is the bit that stores keyEntry.unleased in the first byte of a packed entry. The other bits of that
// byte are the number of versions.
const packedUnleased = 0x80

// appendPacked appends the encoding in which an index leaf stores e, without its key. e.packable must be true. The
// lease ID takes a fixed 8 bytes, because lease IDs are too large to profit from a varint.
func (e *keyEntry) appendPacked(to []byte) []byte {
	to = e.generation(0).appendPacked(to, e.unleased)
	if e.lease != 0 {
		to = binary.LittleEndian.AppendUint64(to, uint64(e.lease))
	}
	return to
}

// appendPacked appends the encoding of a generation. Each version's main revision is encoded as the distance from the
// previous version's. For the first version, it is the distance from the key's creation revision.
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

// unpackedEntry holds the decoded entry of a packed key together with its versions, so that both take only one
// allocation.
type unpackedEntry struct {
	keyEntry
	ended    [1]generation
	versions [packedEndedMax]proto.Version
}

// unpack decodes the output of appendPacked into u, and returns the entry. u must be zero, or must have been filled
// only by earlier calls of unpack.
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

// ownClosed returns e.closed, the key's generations that ended in a deletion, in a form that a long-lived entry may
// keep. If e was decoded from the bytes of an index leaf, its memory may be reused for the next key, so ownClosed
// returns a copy.
func (e *keyEntry) ownClosed() []generation {
	if e.alive() || !e.packable() {
		return e.closed
	}
	ended := e.closed[0]
	ended.versions = slices.Clone(ended.versions)
	return []generation{ended}
}

// packedNumber decodes the varint at the offset at, and returns its value and the offset after it. Unlike
// binary.Uvarint, it can be inlined.
func packedNumber(packed []byte, at int) (n int64, next int) {
	n = int64(packed[at])
	for shift := 7; packed[at] >= 0x80; shift += 7 { // subtracting 1 below cancels the previous byte's continuation bit
		at++
		n += (int64(packed[at]) - 1) << (shift & 63)
	}
	return n, at + 1
}

// entryCopier copies the temporary entries that a walk of the index passes to its callback, so that they can be kept.
// Many copies share one allocation.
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
