// Package salvage copies the readable records of a corrupt database into a new database, and reports what is missing.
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

// Database is the readable part of a corrupt database. Its Index is 0 if the applied index is lost. Its Membership
// leaves out the members if their bucket is corrupt.
type Database struct {
	dbread.SnapshotInfo
	// Revision is the revision of the newest readable put. Versions is the number of readable records in the key bucket.
	Revision proto.Revision
	Versions int
	// Verified is true if all records match the stored checksums, so that nothing is missing or changed.
	Verified bool

	file   *boltfile.DamagedFile
	reader *retryingReader
	commit *boltfile.Commit
	// others has the readable records of all buckets except the key bucket.
	others records
	gaps   map[proto.Bucket][]boltfile.Gap
	// differing are the buckets that fail their checksum.
	differing []proto.Bucket
	// strays counts the records of the key bucket that were found on pages outside that bucket's tree.
	strays int
	// keySum is the checksum of all records that were read for the key bucket.
	keySum checksum.Sum
}

// Survey finds the readable records of a corrupt database file. The file must stay open until the last call of CopyTo.
//
// The file may contain more than one bbolt commit. Survey considers the commits that the two meta pages refer to, and
// searches the file for a commit only if neither is readable. It chooses the newest commit whose records all match
// their checksums. It prefers that to a newer corrupt commit, because the WAL can supply the later entries. If no
// commit matches its checksums, Survey chooses the newest, unless only an older commit still has its applied index.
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

// retryingReader repeats a read once if it fails with an I/O error. It keeps the error of the first read whose retry
// has failed too.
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

// newestCommit searches the whole file for root pages, and returns the commit with the highest applied index. If it
// finds none, it returns a commit without buckets.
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
		if len(key) == schema.RevisionKeyBytes { // skip tombstones, whose values have no revision that could confirm the key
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

// checksummed reports whether the database has stored checksums that apply to the records that were read.
func (d *Database) checksummed() bool { return d.Verified || len(d.differing) > 0 }

// intact reports whether a bucket shows no sign of corruption. If the database has usable checksums, the bucket must
// match its checksum. Otherwise the bucket must have no gaps of unreadable records.
func (d *Database) intact(bucket proto.Bucket) bool {
	if d.checksummed() {
		return !slices.Contains(d.differing, bucket)
	}
	return len(d.gaps[bucket]) == 0
}

// IndexIntact reports whether the meta bucket, which contains the applied index, shows no sign of corruption.
func (d *Database) IndexIntact() bool { return d.intact(proto.BucketMeta) }

// eachVersion calls record for each readable record of the key bucket. It returns the gaps, the ranges of revisions
// whose records cannot be read through the bucket's tree, and the number of records that it has found for those gaps
// elsewhere in the file.
//
// The record of a revision never changes, so any copy of the record in the file can fill a gap. Such copies are in the
// leaves below a lost branch page, and in the pages that earlier commits have left behind.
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
