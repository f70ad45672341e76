package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// Checksums are stored in the sequence numbers of bbolt's buckets, which etcd neither uses nor hashes. The meta bucket
// holds the seal, and each other bucket the sum of its records, which only serves to name a damaged bucket.

// bucketCount is the length of dbfile.Buckets.
const bucketCount = 10

var (
	keyBucket  = bucketNumber(proto.BucketKey)
	metaBucket = bucketNumber(proto.BucketMeta)
)

// bucketNumber returns the place of a bucket in dbfile.Buckets, or -1.
func bucketNumber(name proto.Bucket) int { return slices.Index(dbfile.Buckets, name) }

// bucketSums has the sum of each bucket's records.
type bucketSums [bucketCount]checksum.Sum

func (s *bucketSums) digest() uint32 {
	encoded := make([]byte, 0, 8*bucketCount)
	for _, sum := range s {
		encoded = binary.LittleEndian.AppendUint64(encoded, uint64(sum))
	}
	return uint32(checksum.Of(nil, encoded))
}

// seal is the low half of the number of the transaction that wrote it, and then the digest of all sums. Zero is none.
type seal uint64

func (s seal) writtenIn(transaction uint64) bool {
	return s != 0 && uint32(s>>32) == uint32(transaction)
}
func (s seal) covers(sums *bucketSums) bool { return s != 0 && s.digest() == sums.digest() }
func (s seal) transaction() uint64          { return uint64(s >> 32) }
func (s seal) digest() uint32               { return uint32(s) }

// manifest is what one commit must hold. It comes from a checked walk and the writes since, and is immutable.
type manifest struct {
	transaction uint64
	seal        seal // as stored, so it may be out of date
	sums        bucketSums
	index       uint64 // the applied index
	// records is nil if the key bucket has a key that is no revision. No store runs on such a database.
	records *checksum.Table
}

// emptyManifest describes a file that bbolt has just created.
func emptyManifest() *manifest { return &manifest{transaction: 1, records: new(checksum.Table)} }

// at returns the manifest of a later transaction that has changed no record.
func (m *manifest) at(transaction uint64) *manifest {
	later := *m
	later.transaction = transaction
	return &later
}

// store writes the sums and a new seal.
func (m *manifest) store(buckets *[bucketCount]*bbolt.Bucket) error {
	m.seal = seal(m.transaction<<32 | uint64(m.sums.digest()))
	for i, b := range buckets {
		sequence := uint64(m.sums[i])
		if i == metaBucket {
			sequence = uint64(m.seal)
		}
		if b.Sequence() == sequence {
			continue // setting it would rewrite the bucket's top page
		}
		if err := b.SetSequence(sequence); err != nil {
			return err
		}
	}
	return nil
}

// checkRoot fails unless a transaction has begun at the commit that m describes. After a lost write of a meta page or
// of the root, bbolt would silently go on from an older one.
func (m *manifest) checkRoot(transaction uint64, buckets *[bucketCount]*bbolt.Bucket) error {
	if transaction != m.transaction || slices.Contains(buckets[:], nil) || seal(buckets[metaBucket].Sequence()) != m.seal {
		return lostCommit(m.transaction)
	}
	return nil
}

func lostCommit(transaction uint64) error {
	return fmt.Errorf("%w: it has lost its last commit, number %d", dbfile.ErrDamaged, transaction)
}

// appliedIndex returns the applied index if a record holds it.
func appliedIndex(bucket int, key, value []byte) (index uint64, found bool) {
	if bucket != metaBucket || len(value) != 8 || !bytes.Equal(key, schema.MetaConsistentIndex) {
		return 0, false
	}
	return binary.BigEndian.Uint64(value), true
}

// storedBucket is a bucket's entry in the root.
type storedBucket struct {
	exists   bool
	sequence uint64
}

func (w *walk) seal() seal { return seal(w.buckets[metaBucket].sequence) }

// sums returns the sums of the records that the walk has read.
func (w *walk) sums() (sums bucketSums) {
	for _, c := range w.workers {
		for i := range sums {
			sums[i] += c.added[i]
		}
	}
	return sums
}

// verified reports whether the stored checksums vouch for all records.
func (w *walk) verified() bool { return w.seal().covers(new(w.sums())) }

// checkSeal judges a finished walk. Records that differ from the seal are damage only if no other program can have
// changed them: etcd, its tools and troupe before 0.5 leave the seal as they find it, or drop it when they copy.
func (w *walk) checkSeal() error {
	missing := slices.IndexFunc(w.buckets[:], func(b storedBucket) bool { return !b.exists })
	if missing < 0 && w.verified() {
		return nil
	}
	if sealed, err := w.sealedLast(); !sealed {
		return err
	}
	w.sealBroken = true
	if missing >= 0 {
		return missingBucket(dbfile.Buckets[missing])
	}
	return w.compareSums(w.storedSums(), nil, chooseAll)
}

// storedSums returns the sums that the seal stands for. That of the meta bucket is not stored, so the result only tells
// whether it differs.
func (w *walk) storedSums() (stored bucketSums) {
	for i, b := range w.buckets {
		stored[i] = checksum.Sum(b.sequence)
	}
	stored[metaBucket] = w.sums()[metaBucket]
	if !w.seal().covers(&stored) {
		stored[metaBucket] = ^stored[metaBucket] // the other buckets do not explain the difference
	}
	return stored
}

// sealedIn reports whether a transaction has written the seal, or has confirmed it in its meta page.
func (w *walk) sealedIn(transaction uint64) bool {
	return w.seal().writtenIn(transaction) || w.seal() != 0 && w.meta.sealHoldsIn == transaction
}

// sealedLast reports whether the last change to the records was made by a program that seals them.
func (w *walk) sealedLast() (bool, error) {
	last := w.meta.transaction
	if w.sealedIn(last) {
		return true, nil
	}
	if !w.buckets[metaBucket].exists { // no program deletes it
		return slices.ContainsFunc(w.buckets[:], func(b storedBucket) bool { return b.sequence != 0 }), nil
	}
	older, valid, err := olderBoltMeta(w.pages, &w.meta)
	if !valid {
		return false, err
	}
	if older.root == w.meta.root {
		// A start has committed only a freelist. Every snapshot has two meta pages with one root too, but no list.
		return w.meta.freelist != boltNoFreelist && w.sealedIn(last-1), nil
	}
	// A lost write of the root brings an old seal back. Another program would have kept that of the commit before.
	before := newWalk(w.pages, older, nil)
	err = before.run(func(level []pageRef) ([]pageRef, error) {
		return slices.DeleteFunc(level, func(r pageRef) bool { return r.parent.tree != rootTree }), nil
	})
	if errors.Is(err, dbfile.ErrDamaged) {
		return false, nil // an interrupted commit has reused the pages
	}
	return err == nil && before.sealedIn(last-1) && before.seal() != w.seal(), err
}

// manifest describes what a finished walk has read.
func (w *walk) manifest() *manifest {
	m := &manifest{transaction: w.meta.transaction, seal: w.seal(), sums: w.sums(), index: w.index}
	if !w.keepChecksums {
		return m
	}
	var parts []*checksum.Builder
	for _, c := range w.workers {
		if c.foreignKey {
			return m
		}
		parts = append(parts, &c.checksums)
	}
	m.records = checksum.Merge(parts...)
	return m
}

func missingBucket(name proto.Bucket) error {
	return fmt.Errorf("%w: bucket %s is missing", dbfile.ErrDamaged, name)
}
