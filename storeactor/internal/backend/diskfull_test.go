package backend

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/rs/zerolog"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// fullDisk is a model file whose disk has no space while full is set.
type fullDisk struct {
	*modelfile.ModelFile
	full  atomic.Bool
	tries atomic.Int64
}

func newFullDisk(options modelfile.ModelOptions) *fullDisk {
	d := &fullDisk{}
	options.AtStep = func(s modelfile.ModelStep) error {
		if s != modelfile.ModelBeforeWrite || !d.full.Load() {
			return nil
		}
		d.tries.Add(1)
		return fmt.Errorf("%w: %w", dbfile.ErrDiskFull, syscall.ENOSPC)
	}
	d.ModelFile = modelfile.NewModelFile(options)
	return d
}

// logLines collects a log.
type logLines struct{ lines chan string }

func (l logLines) Write(b []byte) (int, error) {
	l.lines <- string(b)
	return len(b), nil
}

// TestBackend_FullDiskIsWaitedFor: a commit that finds no space is tried again with growing pauses until there is some;
// what needs a commit is turned away meanwhile; the log gets one line at each end; nothing is lost.
func TestBackend_FullDiskIsWaitedFor(t *testing.T) {
	clock := actorstest.NewManualClock()
	disk := newFullDisk(modelfile.ModelOptions{})
	log := stillLog{questions: make(chan func(error), 100), views: make(chan dbfile.FileView, 100)}
	lines := logLines{make(chan string, 100)}
	sys := actors.NewSystem(actors.Config{
		Name: "test", Clock: clock, Fatal: func(_ string, reason any, _ []byte) { t.Error(reason) },
	})
	handle, err := Spawn(sys, Config{
		File: disk, Log: log, Store: log, Revision: 1, CheckpointWrites: 1, Logger: zerolog.New(lines),
	})
	if err != nil {
		t.Fatal(err)
	}
	commitEmpty(t, handle, log, 1).Release()
	disk.full.Store(true)
	handle.Write(testWrite(2, 0, 100))
	handle.Hash(emptyHash(actors.NewReply[HashResult]())) // wakes it; see below for the answer
	storetest.Receive(t, log.questions)(nil)
	if line := storetest.Receive(t, lines.lines); !strings.Contains(line, "no space left") ||
		!strings.Contains(line, "error") {
		t.Fatalf("log: %s", line)
	}
	reply := actors.NewReply[HashResult]()
	handle.Hash(emptyHash(reply))
	if _, err := reply.Wait(storetest.TestContext(t)); !errors.Is(err, dbfile.ErrDiskFull) {
		t.Errorf("a hash while the disk is full: %v", err)
	}
	snapshot := &SnapshotFile{Reply: actors.NewReply[*Snapshot]()}
	handle.Snapshot(snapshot)
	if _, err := snapshot.Reply.Wait(storetest.TestContext(t)); !errors.Is(err, dbfile.ErrDiskFull) {
		t.Errorf("a snapshot while the disk is full: %v", err)
	}
	if s := handle.Status(); !s.Full() || s.Crowded() || s.Backlog != 100 {
		t.Errorf("status %+v", s)
	}
	handle.Write(testWrite(3, 0, diskFullBacklogMax))
	storetest.WaitUntil(t, "the backlog is published", func() bool { return handle.Status().Crowded() })
	for tries := disk.tries.Load(); tries < 6; tries++ {
		storetest.WaitUntil(t, "it is tried again", func() bool {
			clock.Advance(diskFullRetryMin)
			return disk.tries.Load() > tries
		})
	}
	disk.full.Store(false)
	storetest.WaitUntil(t, "there is space", func() bool {
		clock.Advance(diskFullRetryMax)
		return !handle.Status().Full()
	})
	storetest.Receive(t, log.views).Release() // index 2
	storetest.WaitUntil(t, "the log says so", func() bool {
		clock.Advance(diskFullRetryMax)
		return len(lines.lines) > 0
	})
	if line := storetest.Receive(t, lines.lines); !strings.Contains(line, "there is space again") || len(lines.lines) > 0 {
		t.Errorf("log: %s and %d more lines", line, len(lines.lines))
	}
	storetest.Receive(t, log.questions)(nil)
	storetest.Receive(t, log.views).Release()
	storetest.NoError(t, handle.Stop(storetest.TestContext(t)))
	view, err := disk.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Release()
	if index, _, err := view.Append(nil, proto.BucketMeta, schema.MetaConsistentIndex); err != nil || index[7] != 3 {
		t.Errorf("the file is at %v: %v", index, err)
	}
}

// TestBackend_StopDoesNotWaitForAFullDisk: the log has what stays out of the file.
func TestBackend_StopDoesNotWaitForAFullDisk(t *testing.T) {
	disk := newFullDisk(modelfile.ModelOptions{})
	log, handle := startStill(t, actorstest.NewManualClock(), disk, func(reason any) { t.Error(reason) })
	disk.full.Store(true)
	handle.Write(testWrite(1, 0, 100))
	handle.Hash(emptyHash(actors.NewReply[HashResult]()))
	storetest.Receive(t, log.questions)(nil)
	if err := handle.Stop(storetest.TestContext(t)); !errors.Is(err, dbfile.ErrDiskFull) {
		t.Fatalf("stop: %v", err)
	}
}

// TestBackend_FullDiskTakesNoHandleAway: a commit for which the file would have to be mapped anew cuts all handles off
// first. When it then finds the disk full, there are new ones: reads go on, and copies are not kept waiting.
func TestBackend_FullDiskTakesNoHandleAway(t *testing.T) {
	disk := newFullDisk(modelfile.ModelOptions{AddressBytes: 1}) // every commit
	clock := actorstest.NewManualClock()
	log, handle := startStill(t, clock, disk, func(reason any) { t.Error(reason) })
	held := commitEmpty(t, handle, log, 1)
	disk.full.Store(true)
	handle.Write(testWrite(2, 0, 100))
	handle.Hash(emptyHash(actors.NewReply[HashResult]()))
	storetest.Receive(t, log.questions)(nil)
	fresh := storetest.Receive(t, log.views)
	if _, _, err := held.Append(nil, proto.BucketMeta, schema.MetaConsistentIndex); !errors.Is(err, dbfile.ErrViewCutOff) {
		t.Fatalf("the handle from before was not cut off: %v", err)
	}
	held.Release()
	if index, _, err := fresh.Append(nil, proto.BucketMeta, schema.MetaConsistentIndex); err != nil || index[7] != 1 {
		t.Errorf("the new handle reads index %v: %v", index, err)
	}
	fresh.Release()
	copied := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
	handle.Defragment(copied)
	if _, err := copied.Reply.Wait(storetest.TestContext(t)); !errors.Is(err, dbfile.ErrDiskFull) {
		t.Errorf("a copy that does not fit: %v", err)
	}
	disk.full.Store(false)
	storetest.WaitUntil(t, "there is space", func() bool {
		clock.Advance(diskFullRetryMax)
		return !handle.Status().Full()
	})
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
	for len(log.views) > 0 {
		storetest.Receive(t, log.views).Release()
	}
}

// TestBackend_DefragmentationMakesTheSpaceItself: a full disk does not keep it from running, when the copy still fits.
func TestBackend_DefragmentationMakesTheSpaceItself(t *testing.T) {
	disk := newFullDisk(modelfile.ModelOptions{})
	log, handle := startStill(t, actorstest.NewManualClock(), disk, func(reason any) { t.Error(reason) })
	disk.full.Store(true)
	handle.Write(testWrite(1, 0, 100))
	handle.Hash(emptyHash(actors.NewReply[HashResult]()))
	storetest.Receive(t, log.questions)(nil)
	storetest.WaitUntil(t, "the disk is full", func() bool { return handle.Status().Full() })
	failed := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
	handle.Defragment(failed)
	if _, err := failed.Reply.Wait(storetest.TestContext(t)); err != nil && !errors.Is(err, dbfile.ErrDiskFull) {
		t.Fatalf("a copy that does not fit: %v", err)
	}
	disk.full.Store(false)
	made := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
	handle.Defragment(made)
	if _, err := made.Reply.Wait(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
	storetest.WaitUntil(t, "there is space", func() bool { return !handle.Status().Full() })
	for range 2 { // that of the new file, and that of the commit that waited
		storetest.Receive(t, log.views).Release()
	}
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
}

// tightFile is on a full disk. Its free pages suffice for so many deletions in a commit, and each makes space for one
// more.
type tightFile struct {
	dbfile.File
	free, deletes int
}

func newTightFile(free int) *tightFile {
	f := &tightFile{free: free}
	f.File = modelfile.NewModelFile(modelfile.ModelOptions{AtStep: func(s modelfile.ModelStep) error {
		if s != modelfile.ModelBeforeWrite {
			return nil
		}
		if f.deletes > f.free {
			return dbfile.ErrDiskFull
		}
		f.free += f.deletes
		return nil
	}})
	return f
}

func (f *tightFile) Begin() (dbfile.FileWrite, error) {
	w, err := f.File.Begin()
	f.deletes = 0
	return tightWrite{w, f}, err
}

type tightWrite struct {
	dbfile.FileWrite
	file *tightFile
}

func (w tightWrite) Delete(bucket proto.Bucket, key []byte) error {
	w.file.deletes++
	return w.FileWrite.Delete(bucket, key)
}

func TestCompaction_OnAFullDiskGoesOnInSmallerCommits(t *testing.T) {
	const records, retriesMax = 1500, 50
	compact := func(free int) (uint32, []HashResult) {
		file, stored := newTightFile(free), new(StoredHashes)
		b := newSteppedBackend(t, Config{File: file, Stored: stored, CompactionPending: 1 << 30})
		b.write(recordsOf(2*records, 1))
		b.handle.Compact(removing(2*records, 2))
		for i := 0; i < retriesMax && len(b.compacted) == 0; i++ {
			b.pass(diskFullRetryMax)
		}
		if len(b.compacted) == 0 || b.handle.Status().Full() || file.free != free+records {
			t.Fatalf("with space for %d: %d of %d records are deleted, %+v", free, file.free-free, records, b.handle.Status())
		}
		sum, err := hashWholeFile(viewOf(t, file))
		storetest.NoError(t, err)
		return sum, stored.All()
	}
	want, wantStored := compact(records)
	if got, stored := compact(1); got != want || len(stored) != 1 || !slices.Equal(stored, wantStored) {
		t.Errorf("the hashes are %d and %v, with enough space %d and %v", got, stored, want, wantStored)
	}
}
