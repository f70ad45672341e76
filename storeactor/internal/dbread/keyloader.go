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

// KeyRecord is what the index wants of a record of the key bucket. An empty value, which etcdutl's --bump-revision
// leaves, counts as a value of the empty key, which no request can name.
type KeyRecord struct {
	Version   proto.Version
	Tombstone bool
	Key       []byte
	Created   proto.Revision
	Number    int64
	Lease     proto.LeaseID
}

// parseKeyRecord reads a record of the key bucket; ok is false when its key or value cannot be decoded. The key of the
// result is a part of value.
func parseKeyRecord(key, value []byte) (r KeyRecord, ok bool) {
	if r.Version, r.Tombstone, ok = schema.ParseVersionKey(key); !ok {
		return r, false
	}
	kv, whole := codec.ParseKeyValue(value)
	r.Key, r.Created, r.Number, r.Lease = kv.Key, kv.Create, kv.Version, kv.Lease
	return r, whole
}

// keyLoader collects what the index needs of the key bucket, from several goroutines and in any order. It implements
// boltfile.Loader.
type keyLoader struct {
	parts []*loadedKeys
	pile  *runPile
}

// loadedKeys is what one goroutine collected.
type loadedKeys struct {
	sorter recordSorter
	err    error
}

// NewLoader returns the boltfile.Loader that spares EachKeyRecord from reading the key bucket.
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

// Accepts implements boltfile.Loader. It is false if a start is going to report damage.
func (k *keyLoader) Accepts(view dbfile.FileView) bool {
	return k.damage() == nil && (&Buckets{View: view}).Read() == nil
}

// damage names a record that is not a revision, if there is one.
func (k *keyLoader) damage() error {
	for _, part := range k.parts {
		if part.err != nil {
			return part.err
		}
	}
	return nil
}

// takeRuns returns all records, and leaves the loader empty.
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

// EachKeyRecord passes the records of the key bucket to f, by key and then by version. A record is valid only during
// the call. loaded, if it is from NewLoader, has them already; otherwise they are read from the view.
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
