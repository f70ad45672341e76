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

// troupe stores its checksums in the sequence numbers of bbolt's buckets, which etcd neither uses nor hashes. The
// sequence number of the meta bucket is the seal, a digest of the sums of all buckets. The sequence number of every
// other bucket is the sum of the checksums of that bucket's records. The seal alone detects corruption. The separate
// sums only show which bucket is corrupt.

// bucketCount is the length of dbfile.Buckets.
const bucketCount = 10

var (
	keyBucket  = bucketNumber(proto.BucketKey)
	metaBucket = bucketNumber(proto.BucketMeta)
)

// bucketNumber returns the index of a bucket in dbfile.Buckets, or -1 for an unknown bucket.
func bucketNumber(name proto.Bucket) int { return slices.Index(dbfile.Buckets, name) }

// bucketSums has, for each bucket, the sum of the checksums of its records.
type bucketSums [bucketCount]checksum.Sum

func (s *bucketSums) digest() uint32 {
	encoded := make([]byte, 0, 8*bucketCount)
	for _, sum := range s {
		encoded = binary.LittleEndian.AppendUint64(encoded, uint64(sum))
	}
	return uint32(checksum.Of(nil, encoded))
}

// seal is the stored checksum of a whole database. Its upper 32 bits are the low 32 bits of the number of the bbolt
// transaction that wrote the seal. Its lower 32 bits are a digest of the checksums of all buckets (bucketSums). Zero
// means that the database has no seal.
type seal uint64

func (s seal) writtenIn(transaction uint64) bool {
	return s != 0 && uint32(s>>32) == uint32(transaction)
}
func (s seal) covers(sums *bucketSums) bool { return s != 0 && s.digest() == sums.digest() }
func (s seal) transaction() uint64          { return uint64(s >> 32) }
func (s seal) digest() uint32               { return uint32(s) }

// manifest describes what the database must contain at one commit, so that reads can be checked against it. A manifest
// is computed when the file's pages are checked, and updated by each later write transaction. The manifest of a
// finished commit is immutable.
type manifest struct {
	transaction uint64
	seal        seal // the seal that the file contains, which may not match sums
	sums        bucketSums
	index       uint64 // the applied index
	// records has the checksum of each record of the key bucket. It is nil if that bucket has a key that is not a
	// revision. The store does not run on such a database.
	records *checksum.Table
}

// emptyManifest describes a file that bbolt has just created.
func emptyManifest() *manifest { return &manifest{transaction: 1, records: new(checksum.Table)} }

// at returns a copy of m for a later transaction, with the same records.
func (m *manifest) at(transaction uint64) *manifest {
	later := *m
	later.transaction = transaction
	return &later
}

// store computes a new seal, and writes the seal and the buckets' sums into the buckets' sequence numbers.
func (m *manifest) store(buckets *[bucketCount]*bbolt.Bucket) error {
	m.seal = seal(m.transaction<<32 | uint64(m.sums.digest()))
	for i, b := range buckets {
		sequence := uint64(m.sums[i])
		if i == metaBucket {
			sequence = uint64(m.seal)
		}
		if b.Sequence() == sequence {
			continue // setting the same sequence number again would rewrite the bucket's top page
		}
		if err := b.SetSequence(sequence); err != nil {
			return err
		}
	}
	return nil
}

// checkRoot returns an error unless a bbolt transaction has begun at the commit that m describes. If the disk has lost
// the write of a meta page or of the root page, bbolt would otherwise silently continue from an older commit.
func (m *manifest) checkRoot(transaction uint64, buckets *[bucketCount]*bbolt.Bucket) error {
	if transaction != m.transaction || slices.Contains(buckets[:], nil) || seal(buckets[metaBucket].Sequence()) != m.seal {
		return lostCommit(m.transaction)
	}
	return nil
}

func lostCommit(transaction uint64) error {
	return fmt.Errorf("%w: it has lost its last commit, number %d", dbfile.ErrDamaged, transaction)
}

// appliedIndex decodes the applied raft index if the given record is the consistent_index of the meta bucket. For any
// other record, found is false.
func appliedIndex(bucket int, key, value []byte) (index uint64, found bool) {
	if bucket != metaBucket || len(value) != 8 || !bytes.Equal(key, schema.MetaConsistentIndex) {
		return 0, false
	}
	return binary.BigEndian.Uint64(value), true
}

// storedBucket is a bucket's entry in bbolt's root bucket.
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

// verified reports whether the stored seal matches the records that the walk has read.
func (w *walk) verified() bool { return w.seal().covers(new(w.sums())) }

// checkSeal compares the records that a finished walk has read with the seal, the digest of all checksums that is
// stored in the file. A mismatch is corruption only if no other program can have changed the records. etcd, etcd's
// tools and troupe before 0.5 do not maintain the seal: they leave it unchanged when they write, or drop it when they
// copy the database.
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

// storedSums returns the stored checksum (sum) of each bucket, from which the seal, the stored digest of all sums, was
// computed. The meta bucket's sum is not stored, because the seal takes its place. So storedSums returns the sum of the
// meta bucket's records as w has read them if the seal matches with that sum, and a deliberately different number
// otherwise.
func (w *walk) storedSums() (stored bucketSums) {
	for i, b := range w.buckets {
		stored[i] = checksum.Sum(b.sequence)
	}
	stored[metaBucket] = w.sums()[metaBucket]
	if !w.seal().covers(&stored) {
		// The other buckets cannot explain the mismatch, so make the meta bucket's sum differ.
		stored[metaBucket] = ^stored[metaBucket]
	}
	return stored
}

// sealedIn reports whether the given transaction has written the seal, or has confirmed the seal in its meta page.
func (w *walk) sealedIn(transaction uint64) bool {
	return w.seal().writtenIn(transaction) || w.seal() != 0 && w.meta.sealHoldsIn == transaction
}

// sealedLast reports whether the last program that changed the records maintains the seal (the stored digest of all
// checksums), as troupe does and etcd does not. Only in that case is a mismatch with the seal corruption.
func (w *walk) sealedLast() (bool, error) {
	last := w.meta.transaction
	if w.sealedIn(last) {
		return true, nil
	}
	if !w.buckets[metaBucket].exists { // no program deletes the meta bucket, so any stored sum shows corruption
		return slices.ContainsFunc(w.buckets[:], func(b storedBucket) bool { return b.sequence != 0 }), nil
	}
	older, valid, err := olderBoltMeta(w.pages, &w.meta)
	if !valid {
		return false, err
	}
	if older.root == w.meta.root {
		// The last commit has changed no record. If it has a freelist, it may come from storeFreelist, so the result is that
		// of the previous commit. Every snapshot also has two meta pages with the same root, whichever program wrote it, but
		// has no freelist.
		return w.meta.freelist != boltNoFreelist && w.sealedIn(last-1), nil
	}
	// The seal (the stored digest of all checksums) is not from the last commit. Either another program made that commit,
	// or the disk has lost troupe's write of the root page. Another program would have kept the previous commit's seal,
	// whereas a stale root page has an older seal. So read the previous commit's seal, and compare.
	before := newWalk(w.pages, older, nil)
	err = before.run(func(level []pageRef) ([]pageRef, error) {
		return slices.DeleteFunc(level, func(r pageRef) bool { return r.parent.tree != rootTree }), nil
	})
	if errors.Is(err, dbfile.ErrDamaged) {
		return false, nil // an interrupted later commit has reused the pages of the previous commit
	}
	return err == nil && before.sealedIn(last-1) && before.seal() != w.seal(), err
}

// manifest returns the manifest of the commit that a finished walk has read.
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
