package mvcc

import (
	"errors"
	"sync"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
)

// keyLoader collects what the index needs of the key bucket, from several goroutines and in any order. It implements
// boltfile.Loader.
type keyLoader struct{ parts []*loadedKeys }

// loadedKeys is what one goroutine collected.
type loadedKeys struct {
	sorter recordSorter
	err    error
}

// NewLoader returns the boltfile.Loader that spares Restore from reading the key bucket.
func NewLoader() boltfile.Loader { return &keyLoader{} }

// Part implements boltfile.Records.
func (k *keyLoader) Part() func(key, value []byte) {
	part := &loadedKeys{}
	k.parts = append(k.parts, part)
	return func(key, value []byte) {
		if part.err != nil {
			return
		}
		if record, ok := parseKeyRecord(key, value); ok {
			part.sorter.add(&record)
		} else {
			part.err = damagedRecord(proto.BucketKey, key, errors.New("not the key of a revision"))
		}
	}
}

// Accepts implements boltfile.Loader. It is false if Restore is going to report damage.
func (k *keyLoader) Accepts(view dbfile.FileView) bool {
	return k.damage() == nil && (&Restored{View: view}).readSmallBuckets() == nil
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
	for _, part := range k.parts {
		runs = append(runs, part.sorter.runs...)
	}
	k.parts = nil
	return runs
}
