package dbread

import (
	"errors"
	"sync"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/codec"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// KeyRecord holds the fields of a record in the key bucket that the in-memory key index needs. etcdutl's
// --bump-revision leaves a record with an empty value. Such a record is treated as a version of the empty key, which no
// request can refer to.
type KeyRecord struct {
	Version   proto.Version
	Tombstone bool
	Key       []byte
	Created   proto.Revision
	Number    int64
	Lease     proto.LeaseID
}

// parseKeyRecord decodes a record of the key bucket. ok is false if key or value cannot be decoded. r.Key points into
// value, and is not a copy.
func parseKeyRecord(key, value []byte) (r KeyRecord, ok bool) {
	if r.Version, r.Tombstone, ok = schema.ParseVersionKey(key); !ok {
		return r, false
	}
	kv, whole := codec.ParseKeyValue(value)
	r.Key, r.Created, r.Number, r.Lease = kv.Key, kv.Create, kv.Version, kv.Lease
	return r, whole
}

// keyLoader collects the records of the key bucket from which the in-memory key index is built. It receives them from
// several goroutines, in any order. It implements boltfile.Loader.
type keyLoader struct {
	parts []*loadedKeys
	pile  *runPile
}

// loadedKeys holds the records that one goroutine has collected, and its first error.
type loadedKeys struct {
	sorter recordSorter
	err    error
}

// NewLoader returns a boltfile.Loader that collects the key bucket's records while the file is checked. Pass it to
// EachKeyRecord, which then does not have to read the bucket again.
func NewLoader() boltfile.Loader { return &keyLoader{pile: newRunPile()} }

// Part implements boltfile.Records.
func (k *keyLoader) Part() func(key, value []byte, offset int64) {
	part := &loadedKeys{sorter: recordSorter{pile: k.pile}}
	k.parts = append(k.parts, part)
	return func(key, value []byte, _ int64) {
		if part.err != nil {
			return
		}
		if record, ok := parseKeyRecord(key, value); ok {
			part.sorter.add(&record)
		} else {
			part.err = damagedRecord(proto.BucketKey, key, errors.New("not a revision of a key"))
		}
	}
}

// Accepts implements boltfile.Loader. It returns false if a record cannot be read or decoded, because the member's
// start will then report corruption.
func (k *keyLoader) Accepts(view dbfile.FileView) bool {
	return k.damage() == nil && (&Buckets{View: view}).Read() == nil
}

// damage returns an error if one of the collected records could not be decoded as a revision of a key.
func (k *keyLoader) damage() error {
	for _, part := range k.parts {
		if part.err != nil {
			return part.err
		}
	}
	return nil
}

// takeRuns returns all collected records as sorted runs, and leaves the loader empty.
func (k *keyLoader) takeRuns() (runs []*sortedRun) {
	var sorting sync.WaitGroup
	for _, part := range k.parts {
		sorting.Go(part.sorter.flush)
	}
	sorting.Wait()
	runs = k.pile.runs
	k.pile.runs = nil
	k.parts = nil
	return runs
}

// EachKeyRecord calls f for each record of the key bucket, ordered by key and then by version. A record is valid only
// until f returns. If loaded comes from NewLoader, the records that it has collected are used. Otherwise the records
// are read from view.
func EachKeyRecord(view dbfile.FileView, loaded boltfile.Loader, f func(*KeyRecord)) error {
	keys, ok := loaded.(*keyLoader)
	if !ok {
		keys = &keyLoader{pile: newRunPile()}
		add := keys.Part()
		err := view.Scan(proto.BucketKey, nil, nil, func(key, value []byte) bool {
			add(key, value, 0)
			return true
		})
		if err != nil {
			return err
		}
	}
	if err := keys.damage(); err != nil {
		return err
	}
	mergeRuns(keys.takeRuns(), f)
	return nil
}
