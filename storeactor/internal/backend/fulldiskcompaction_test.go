package backend

import (
	"errors"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// smallFile is on a disk with so many bytes for the key bucket's values. A commit cannot use what it frees itself.
type smallFile struct {
	dbfile.File
	dbfile.Disk
	free, reserve int
}

const smallReserve = 3000

func newSmallFile(free int) *smallFile {
	return &smallFile{Disk: dbfile.DiskOf(nil),
		File: modelfile.NewModelFile(modelfile.ModelOptions{}), free: free + smallReserve}
}

func (f *smallFile) DiskFree() int64       { return int64(f.free) }
func (f *smallFile) DiskObtainable() int64 { return int64(f.free + f.reserve) }
func (f *smallFile) ReleaseReserve()       { f.free, f.reserve = f.free+f.reserve, 0 }

func (f *smallFile) ReleaseReserveForCopy() { f.ReleaseReserve() }

func (f *smallFile) HoldReserve() {
	more := min(f.free, smallReserve-f.reserve)
	f.free, f.reserve = f.free-more, f.reserve+more
}

func (f *smallFile) Begin() (dbfile.FileWrite, error) {
	before, err := f.View()
	if err != nil {
		return nil, err
	}
	w, err := f.File.Begin()
	return &smallWrite{FileWrite: w, file: f, before: before}, err
}

type smallWrite struct {
	dbfile.FileWrite
	file         *smallFile
	before       dbfile.FileView
	added, freed int
}

func (w *smallWrite) Put(bucket proto.Bucket, key, value []byte) error {
	if bucket == proto.BucketKey {
		w.added += len(value)
	}
	return w.FileWrite.Put(bucket, key, value)
}

func (w *smallWrite) Delete(bucket proto.Bucket, key []byte) error {
	size, _, err := w.before.ValueSize(bucket, key)
	w.freed += size
	return errors.Join(err, w.FileWrite.Delete(bucket, key))
}

func (w *smallWrite) Commit() (dbfile.CommitStats, error) {
	w.before.Release()
	if w.added > w.file.free {
		w.Rollback()
		return dbfile.CommitStats{}, dbfile.ErrDiskFull
	}
	w.file.free += w.freed - w.added
	return w.FileWrite.Commit()
}

func versionKey(revision proto.Revision) []byte {
	return schema.AppendVersionKey(nil, proto.Version{Main: revision})
}

func putAt(t *testing.T, revision proto.Revision, key string, size int) []proto.BucketWrite {
	t.Helper()
	record, err := protobuf.Marshal(&mvccpb.KeyValue{
		Key: []byte(key), CreateRevision: 2, ModRevision: int64(revision), Version: 7, Lease: 9, Value: make([]byte, size),
	})
	storetest.NoError(t, err)
	return []proto.BucketWrite{{Bucket: proto.BucketKey, Key: versionKey(revision), Value: record}}
}

func deleteAt(t *testing.T, revision proto.Revision, key string) []proto.BucketWrite {
	t.Helper()
	writes := putAt(t, revision, key, 0)
	writes[0].Key = append(writes[0].Key, schema.TombstoneMark)
	return writes
}

func compactionAt(revision proto.Revision) []proto.BucketWrite {
	return []proto.BucketWrite{{Bucket: proto.BucketMeta, Key: schema.MetaScheduled, Value: versionKey(revision)}}
}

func (b *steppedBackend) remove(at proto.Revision, revisions ...proto.Revision) {
	var versions []proto.Version
	for _, r := range revisions {
		versions = append(versions, proto.Version{Main: r})
	}
	b.handle.Compact(&mvcc.CompactFile{Revision: at, Removed: mvcc.NewRemoved(versions)})
	for range 10 {
		b.pass(diskFullRetryMax)
	}
}

func (b *steppedBackend) want(full bool, compactions int) {
	b.t.Helper()
	if b.handle.Status().Full() != full || len(b.compacted) != compactions {
		b.t.Fatalf("full: %v, %d compactions have finished", b.handle.Status().Full(), len(b.compacted))
	}
}

func TestDropCompactedValues_KeepsWhatCanStillBeRead(t *testing.T) {
	history := func(obsolete int) []proto.BucketWrite {
		return slices.Concat(
			putAt(t, 2, "overwritten", obsolete), putAt(t, 3, "overwritten", 50),
			putAt(t, 4, "deleted", obsolete), compactionAt(3), putAt(t, 5, "deleted later", 50),
			putAt(t, 6, "kept", 50), deleteAt(t, 7, "deleted"), deleteAt(t, 8, "deleted later"),
			putAt(t, 9, "overwritten", 50), compactionAt(7))
	}
	shared := &Write{Batch: history(50)}
	plan := &checkpointPlan{writes: []*Write{shared}}
	revision, dropped := plan.dropCompactedValues()
	same := func(a, b proto.BucketWrite) bool { return slices.Equal(a.Value, b.Value) }
	if revision != 7 || !dropped || !slices.EqualFunc(plan.writes[0].Batch, history(0), same) {
		t.Errorf("at %d: %v", revision, plan.writes[0].Batch)
	}
	if !slices.EqualFunc(shared.Batch, history(50), same) {
		t.Error("the store's write was changed")
	}
}

func TestFullDisk_ADeletionRescuesACompactionThatDidNotFit(t *testing.T) {
	file, stored := newSmallFile(11_000), new(StoredHashes)
	b := newSteppedBackend(t, Config{File: file, Stored: stored})
	b.write(putAt(t, 2, "old", 10_000))
	b.write(putAt(t, 3, "large", 50_000))
	b.write(putAt(t, 4, "kept", 2000)) // fits only with the reserve
	b.write(compactionAt(4))
	b.remove(4)
	b.want(true, 0)
	b.write(slices.Concat(deleteAt(t, 5, "old"), deleteAt(t, 6, "large"), compactionAt(6)))
	b.pass(diskFullRetryMax)
	b.want(false, 1)
	b.remove(6, 2, 3, 5)
	b.write(putAt(t, 7, "new", 5000))
	b.want(false, 2)
	if file.reserve != smallReserve || len(stored.All()) > 0 {
		t.Errorf("a reserve of %d, and hashes that other members cannot have: %v", file.reserve, stored.All())
	}
	b.write(compactionAt(7))
	if b.remove(7, 6); len(stored.All()) != 1 {
		t.Errorf("the hashes after the next compaction: %v", stored.All())
	}
}

func TestFullDisk_WritesAreRefusedUntilTheCompactionEnds(t *testing.T) {
	b := newSteppedBackend(t, Config{File: newSmallFile(11_000)})
	b.write(putAt(t, 2, "a", 10_000))
	b.write(slices.Concat(putAt(t, 3, "a", 2000), compactionAt(3)))
	b.pass(diskFullRetryMax)
	b.want(true, 0)
	b.remove(3, 2)
	b.want(false, 1)
}

func TestFullDisk_ACompactionPassesLaterWritesThatDoNotFit(t *testing.T) {
	file := newSmallFile(11_000)
	b := newSteppedBackend(t, Config{File: file})
	b.write(slices.Concat(putAt(t, 2, "a", 10_000), putAt(t, 3, "a", 1), compactionAt(3)))
	b.write(putAt(t, 4, "b", 9000))
	b.want(true, 0)
	b.remove(3, 2)
	b.want(false, 1)
	if _, found, err := viewOf(t, file).ValueSize(proto.BucketKey, versionKey(4)); err != nil || !found {
		t.Errorf("the later write is missing: %v", err)
	}
}

func TestSnapshot_OnAFullDiskFailsIfTheDatabaseIsClosed(t *testing.T) {
	file := newSmallFile(0)
	b := newSteppedBackend(t, Config{File: file})
	b.write(putAt(t, 2, "a", 100))
	storetest.NoError(t, file.Close())
	m := &SnapshotFile{Reply: actors.NewReply[*Snapshot]()}
	b.handle.Snapshot(m)
	b.pass(0)
	if _, err, _ := m.Reply.Poll(); !errors.Is(err, dbfile.ErrClosed) {
		t.Errorf("the snapshot: %v", err)
	}
}
