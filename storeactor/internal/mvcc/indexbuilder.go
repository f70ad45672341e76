package mvcc

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"troupe/proto"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/keytree"
	"troupe/storeactor/internal/schema"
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

// keyRecord is what the index wants of a record of the key bucket. An empty value, which etcdutl's --bump-revision
// leaves, counts as a value of the empty key, which no request can name.
type keyRecord struct {
	version   proto.Version
	tombstone bool
	damaged   bool // the value could not be decoded
	key       []byte
	created   proto.Revision
	number    int64
	lease     proto.LeaseID
}

// parseKeyRecord reads a record of the key bucket; ok is false when its key is not that of a revision. The key of the
// result is a part of value.
func parseKeyRecord(key, value []byte) (r keyRecord, ok bool) {
	if r.version, r.tombstone, ok = schema.ParseVersionKey(key); !ok {
		return r, false
	}
	kv, whole := codec.ParseKeyValue(value)
	r.damaged = !whole
	r.key, r.created, r.number, r.lease = kv.Key, kv.Create, kv.Version, kv.Lease
	return r, true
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
	// damaged counts values that could not be decoded; what they were is unknown.
	damaged int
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
func (b *indexBuilder) add(r *keyRecord) {
	b.restored.revision = max(b.restored.revision, r.version.Main)
	if r.damaged {
		b.restored.damaged++
	}
	if b.open == nil || string(b.open.key) != string(r.key) {
		b.closeEntry()
		b.first.keyEntry = keyEntry{key: append(b.first.key[:0], r.key...)}
		if b.open = &b.first.keyEntry; !r.tombstone {
			// The oldest surviving record of a key tells when its life began; what was before it has been compacted.
			b.first.only[0], b.first.lease = r.version, r.lease
			b.first.live = generation{created: proto.Version{Main: r.created}, number: r.number, versions: b.first.only[:]}
			return
		}
	}
	switch e := b.open; {
	case !r.tombstone:
		b.open = e.withPut(r.version, r.lease)
	case e.alive():
		b.open = e.withTombstone(r.version)
	default:
		// A tombstone that is a key's first surviving record gets a life that is nothing else. So does a second one in a
		// row: a compaction deletes only the records that the index has.
		b.open = &keyEntry{key: e.key, closed: append(e.closed, generation{number: 1, versions: []proto.Version{r.version}})}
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
		b.index.Add(e.key, e.appendPacked(buffer[:0]), nil)
	default:
		e.key = bytes.Clone(e.key)
		b.index.Add(e.key, nil, e)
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
			return true
		})
	}
	r.leases.keys = attachments.Tree()
	return &r
}
