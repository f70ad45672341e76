package mvcc

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/keytree"
	"troupe/storeactor/internal/valuecache"
)

// indexBuilder makes the index out of the records of the key bucket, which are added by key, then by version.
type indexBuilder struct {
	restored RestoredKeys
	index    keytree.Builder[*keyEntry]
	attached map[proto.LeaseID]*keytree.Builder[keytree.NoRef]
	// open is the entry of the latest key, nil before the first. While it has one version it is first, and its key is in a
	// buffer that the next key reuses.
	open  *keyEntry
	first singleEntry
}

// RestoredKeys is a finished index.
type RestoredKeys struct {
	tree  *keyTree
	cache *valuecache.Cache
	// revision is the main revision of the last record, 1 when there is none.
	revision proto.Revision
	// keys is the number of living keys.
	keys   int
	leases *leaseTable // a pointer, because the released API has this type comparable
	// unknownLeases counts keys whose lease is not in the lease bucket: they are not attached to any.
	unknownLeases int
	// replacementBytes adds up those of all entries.
	replacementBytes int64
}

// newIndexBuilder begins a restore. cacheBytes bounds the values kept in memory later; 0 is the default.
func newIndexBuilder(cacheBytes int64) *indexBuilder {
	if cacheBytes <= 0 {
		cacheBytes = cacheBytesDefault
	}
	return &indexBuilder{
		restored: RestoredKeys{cache: valuecache.New(cacheBytes), revision: 1, leases: new(newLeaseTable())},
		attached: map[proto.LeaseID]*keytree.Builder[keytree.NoRef]{},
	}
}

// add takes the next record and copies what it keeps. That is not the value: what readers want is read again when they
// want it, and a start with a large file would hold up to the whole cache that nobody has asked for.
func (b *indexBuilder) add(r *dbread.KeyRecord) {
	b.restored.revision = max(b.restored.revision, r.Version.Main)
	if b.open == nil || string(b.open.key) != string(r.Key) {
		b.closeEntry()
		b.first.keyEntry = keyEntry{key: append(b.first.key[:0], r.Key...)}
		if b.open = &b.first.keyEntry; !r.Tombstone {
			// The oldest surviving record of a key tells when its life began; what was before it has been compacted.
			b.first.only[0], b.first.lease = r.Version, r.Lease
			b.first.unleased = r.Lease == 0
			b.first.live = generation{created: proto.Version{Main: r.Created}, number: r.Number, versions: b.first.only[:]}
			return
		}
	}
	switch e := b.open; {
	case !r.Tombstone:
		b.open = e.withPut(r.Version, r.Lease)
		if live := &b.open.live; live.created.Main != r.Created || live.number != r.Number {
			b.open.unleased = false // a salvage has lost records before this one, so only the record has its numbers
		}
	case e.alive():
		b.open = e.withTombstone(r.Version)
	default:
		// A tombstone that is a key's first surviving record gets a life that is nothing else. So does a second one in a
		// row: a compaction deletes only the records that the index has.
		closed := append(e.closed, generation{number: 1, versions: []proto.Version{r.Version}})
		b.open = &keyEntry{key: e.key, closed: closed, unleased: e.unleased || len(e.closed) == 0}
	}
}

// closeEntry adds the open entry to the trees.
func (b *indexBuilder) closeEntry() {
	e := b.open
	switch {
	case e == nil:
		return
	case e.packable():
		var buffer [packedBytesMax]byte
		b.index.Add(e.key, e.appendPacked(buffer[:0]), e.packedRef())
	default:
		e.key = bytes.Clone(e.key)
		b.index.Add(e.key, nil, e)
		b.restored.replacementBytes += e.replacementBytes()
	}
	if !e.alive() {
		return
	}
	if b.restored.keys++; e.lease != 0 {
		keys := b.attached[e.lease]
		if keys == nil {
			keys = new(keytree.Builder[keytree.NoRef])
			b.attached[e.lease] = keys
		}
		keys.Add(e.key, nil, keytree.NoRef{})
	}
}

// finish attaches keys to the leases, which must all be given, and ends the building.
func (b *indexBuilder) finish(leases []proto.Lease) *RestoredKeys {
	b.closeEntry()
	r := b.restored
	r.tree = (*keyTree)(b.index.Tree())
	for _, l := range leases {
		r.leases.table.Set(l)
	}
	var attachments keytree.Builder[keytree.NoRef]
	byEncoding := func(a, b proto.LeaseID) int { return cmp.Compare(uint64(a), uint64(b)) }
	for _, id := range slices.SortedFunc(maps.Keys(b.attached), byEncoding) {
		keys := b.attached[id].Tree()
		if _, ok := r.leases.lease(id); !ok {
			r.unknownLeases += keys.Len()
			continue
		}
		keys.Ascend(nil, func(key, _ []byte, none keytree.NoRef) bool {
			attachments.Add(r.leases.attachment(id, key), nil, none)
			r.leases.ends.attach(id, key)
			return true
		})
	}
	r.leases.keys = attachments.Tree()
	return &r
}
