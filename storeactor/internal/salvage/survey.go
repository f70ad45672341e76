// Package salvage copies the readable records of a damaged database into a new one, and says what is missing.
package salvage

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"
	"sort"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/dbread"
	"troupe/storeactor/internal/schema"
)

// Database is the readable part of a damaged database. Index is 0 if it is lost, and so are members that are in doubt.
type Database struct {
	dbread.SnapshotInfo
	// Revision is that of the last readable put. Versions counts the records of keys.
	Revision proto.Revision
	Versions int
	// Verified means that the checksums vouch for all records, so that nothing is missing or changed.
	Verified bool

	file   *boltfile.DamagedFile
	reader *retryingReader
	commit *boltfile.Commit
	// others are the records outside the key bucket.
	others records
	gaps   map[proto.Bucket][]boltfile.Gap
	// differing are the buckets that fail their checksum.
	differing []proto.Bucket
	// strays counts the versions that were found outside the key bucket's tree.
	strays int
	// keySum covers the versions that were read.
	keySum checksum.Sum
}

// Survey reads a file, which must stay open until the last CopyTo. It takes the newest commit that its checksums vouch
// for, because the WAL can supply what followed. Without one it takes the newest.
func Survey(ctx context.Context, from io.ReaderAt, size int64) (*Database, error) {
	reader := &retryingReader{from: from}
	file := boltfile.OpenDamaged(ctx, reader, size)
	commits := file.Commits()
	if len(commits) == 0 {
		commits = append(commits, newestCommit(file))
	}
	var best *Database
	for _, commit := range commits {
		db := &Database{file: file, reader: reader, commit: commit, gaps: map[proto.Bucket][]boltfile.Gap{}}
		if err := cmp.Or(db.read(), context.Cause(ctx)); err != nil {
			return nil, err
		}
		if db.Verified {
			return db, nil
		}
		if best == nil || best.Index == 0 && db.Index > 0 {
			best = db
		}
	}
	return best, nil
}

// retryingReader repeats a read that fails, and keeps the first error that remains.
type retryingReader struct {
	from    io.ReaderAt
	failure error
}

func (r *retryingReader) ReadAt(b []byte, offset int64) (int, error) {
	n, err := r.from.ReadAt(b, offset)
	if proto.IsIOFailure(err) {
		n, err = r.from.ReadAt(b, offset)
	}
	if proto.IsIOFailure(err) {
		r.failure = cmp.Or(r.failure, err)
	}
	return n, err
}

// newestCommit returns the root with the highest applied index that the file holds, or one without buckets.
func newestCommit(file *boltfile.DamagedFile) *boltfile.Commit {
	newest := &boltfile.Commit{}
	var highest []byte
	for _, commit := range file.FindCommits() {
		file.ReadBucket(commit, proto.BucketMeta, func(key, value []byte) bool {
			if bytes.Equal(key, schema.MetaConsistentIndex) && bytes.Compare(value, highest) > 0 {
				newest = commit
				highest = value
			}
			return true
		})
	}
	return newest
}

func (d *Database) read() (err error) {
	sums := map[proto.Bucket]checksum.Sum{}
	for _, bucket := range dbfile.Buckets {
		if bucket == proto.BucketKey {
			continue
		}
		d.gaps[bucket] = d.file.ReadBucket(d.commit, bucket, func(key, value []byte) bool {
			record := proto.BucketWrite{Bucket: bucket, Key: key, Value: value}
			if !decodable(record) {
				return false
			}
			d.others = append(d.others, record)
			sums[bucket] += checksum.Of(key, value).Term()
			return true
		})
	}
	d.gaps[proto.BucketKey], d.strays = d.eachVersion(func(key, value []byte) {
		d.Versions++
		if len(key) == schema.RevisionKeyBytes { // a tombstone's value does not confirm its revision
			d.Revision = max(d.Revision, revisionOf(key))
		}
		d.keySum += checksum.Of(key, value).Term()
	})
	sums[proto.BucketKey] = d.keySum
	d.Verified, d.differing = d.commit.Compare(sums)
	d.others = slices.DeleteFunc(d.others, func(r proto.BucketWrite) bool { return !d.intact(r.Bucket) && renewable(r) })
	d.SnapshotInfo, err = dbread.ReadSnapshotInfo(d.others)
	return err
}

// checksummed reports whether the stored checksums apply to these records.
func (d *Database) checksummed() bool { return d.Verified || len(d.differing) > 0 }

// intact reports whether a bucket shows no damage. Where there are checksums, they decide.
func (d *Database) intact(bucket proto.Bucket) bool {
	if d.checksummed() {
		return !slices.Contains(d.differing, bucket)
	}
	return len(d.gaps[bucket]) == 0
}

// IndexIntact reports whether the bucket that holds Index shows no damage.
func (d *Database) IndexIntact() bool { return d.intact(proto.BucketMeta) }

// eachVersion passes on the records of the key bucket. A revision's record never changes, so it fills gaps in the tree
// from any page of the file: the leaves below a lost branch, and the copies that earlier commits have left.
func (d *Database) eachVersion(record func(key, value []byte)) (gaps []boltfile.Gap, strays int) {
	gaps = d.file.ReadBucket(d.commit, proto.BucketKey, func(key, value []byte) bool {
		_, ok := versionOf(key, value)
		if ok {
			record(key, value)
		}
		return ok
	})
	if len(gaps) == 0 {
		return nil, 0
	}
	found := map[proto.Version]bool{}
	d.file.AllRecords(func(key, value []byte) {
		version, ok := versionOf(key, value)
		if ok && !found[version] && inGap(gaps, key) {
			found[version] = true
			record(key, value)
		}
	})
	return gaps, len(found)
}

func inGap(gaps []boltfile.Gap, key []byte) bool {
	i := sort.Search(len(gaps), func(i int) bool {
		return gaps[i].Before == nil || bytes.Compare(key, gaps[i].Before) < 0
	})
	return i < len(gaps) && bytes.Compare(key, gaps[i].After) > 0
}
