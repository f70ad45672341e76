package backend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

// fillFile puts records into the key bucket and deletes every second one again, so that a copy is smaller.
func fillFile(t *testing.T, f dbfile.File, records, bytes int) {
	t.Helper()
	for _, remove := range []bool{false, true} {
		w, err := f.Begin()
		if err != nil {
			t.Fatal(err)
		}
		for i := range records {
			key := schema.AppendVersionKey(nil, proto.Version{Main: proto.Revision(i + 2)})
			switch {
			case !remove:
				err = w.Put(proto.BucketKey, key, make([]byte, bytes))
			case i%2 == 0:
				err = w.Delete(proto.BucketKey, key)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Put(proto.BucketMeta, schema.MetaTerm, []byte("12345678")); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Commit(); err != nil {
			t.Fatal(err)
		}
	}
}

func dumpFile(t *testing.T, f dbfile.File) string {
	t.Helper()
	view, err := f.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Release()
	text, err := storetest.Dump(view)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// copyWhole makes a copy that holds what the file holds.
func copyWhole(t *testing.T, f dbfile.File) dbfile.FileCopy {
	t.Helper()
	to, err := f.Copy()
	if err != nil {
		t.Fatal(err)
	}
	view, err := f.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Release()
	c := &copier{to: to, rest: func() error { return nil }}
	if err := c.round(view, nil); err != nil {
		t.Fatal(err)
	}
	return to
}

// TestBoltCopy_TakesThePlaceOfTheFile: smaller, with the same records, locked; what was open before goes on reading the
// old file, and nothing is left beside the new one.
func TestBoltCopy_TakesThePlaceOfTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	f, err := boltfile.Open(path, boltfile.Options{AddressBytes: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	fillFile(t, f, 2000, 2000)
	want, before := dumpFile(t, f), f.Sizes()
	old, err := f.View()
	if err != nil {
		t.Fatal(err)
	}
	to := copyWhole(t, f)
	if renamed, err := to.Become(); !renamed || err != nil {
		t.Fatal(renamed, err)
	}
	if after := f.Sizes(); after.Total > before.Total*2/3 || after.InUse > after.Total {
		t.Errorf("sizes %+v, before %+v", after, before)
	}
	if dumpFile(t, f) != want {
		t.Error("the copy has other records")
	}
	fillFile(t, f, 100, 100) // the new file takes writes
	if text, err := storetest.Dump(old); err != nil || text != want {
		t.Errorf("a handle on the old file: %v, same records: %v", err, text == want)
	}
	old.Release()
	if _, err := boltfile.Open(path, boltfile.Options{}); !errors.Is(err, dbfile.ErrLocked) {
		t.Errorf("the new file is open for others: %v", err)
	}
	if beside := storetest.FilesBeside(t, path); len(beside) > 0 {
		t.Errorf("left beside the file: %v", beside)
	}
	want = dumpFile(t, f)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if f, err = boltfile.Open(path, boltfile.Options{}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if dumpFile(t, f) != want {
		t.Error("the file was opened with other records")
	}
}

// TestBoltCopy_CrashAtEachStepLeavesAGoodDatabase takes an image of the directory at each step, as a crash would leave
// it, and starts from it.
func TestBoltCopy_CrashAtEachStepLeavesAGoodDatabase(t *testing.T) {
	for step := dbfile.CopyBeforeSync; step <= dbfile.CopyAfterSync; step++ {
		t.Run(fmt.Sprint("step ", step), func(t *testing.T) {
			dir, image := t.TempDir(), t.TempDir()
			f, err := boltfile.Open(filepath.Join(dir, "db"), boltfile.Options{
				AddressBytes: 64 << 20,
				AtCopyStep: func(now dbfile.CopyStep) error {
					if now == step {
						return os.CopyFS(filepath.Join(image, "crashed"), os.DirFS(dir))
					}
					return nil
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()
			fillFile(t, f, 500, 1000)
			want := dumpFile(t, f)
			if renamed, err := copyWhole(t, f).Become(); !renamed || err != nil {
				t.Fatal(renamed, err)
			}
			path := filepath.Join(image, "crashed", "db")
			crashed, err := boltfile.Open(path, boltfile.Options{AddressBytes: 64 << 20})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = crashed.Close() }()
			removed, err := RemoveLeftovers(filepath.Dir(path))
			if err != nil || len(removed) == 1 != (step < dbfile.CopyAfterRename) {
				t.Errorf("removed %v: %v", removed, err)
			}
			if dumpFile(t, crashed) != want {
				t.Error("the database of the crash has other records")
			}
			if beside := storetest.FilesBeside(t, path); len(beside) > 0 {
				t.Errorf("left beside the file: %v", beside)
			}
		})
	}
}

// TestBoltCopy_ErrorBeforeTheRenameChangesNothing, and the copy can be deleted.
func TestBoltCopy_ErrorBeforeTheRenameChangesNothing(t *testing.T) {
	broken := errors.New("input/output error")
	for step := dbfile.CopyBeforeSync; step < dbfile.CopyAfterRename; step++ {
		path := filepath.Join(t.TempDir(), "db")
		f, err := boltfile.Open(path, boltfile.Options{AddressBytes: 64 << 20, AtCopyStep: func(now dbfile.CopyStep) error {
			if now == step {
				return broken
			}
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		fillFile(t, f, 100, 1000)
		want := dumpFile(t, f)
		to := copyWhole(t, f)
		if renamed, err := to.Become(); renamed || !errors.Is(err, broken) {
			t.Fatalf("step %d: renamed %v, %v", step, renamed, err)
		}
		if err := to.Discard(); err != nil {
			t.Fatal(err)
		}
		if beside := storetest.FilesBeside(t, path); len(beside) > 0 || dumpFile(t, f) != want {
			t.Errorf("step %d: left %v", step, beside)
		}
		fillFile(t, f, 10, 10)
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCopier_RoundsFollowTheFile brings a copy up to a file that changes between the rounds in every way a file may.
func TestCopier_RoundsFollowTheFile(t *testing.T) {
	f := storetest.OpenTestFile(t, boltfile.Options{NoSync: true})
	fillFile(t, f, 300, 100)
	to, err := f.Copy()
	if err != nil {
		t.Fatal(err)
	}
	rests := 0
	c := &copier{to: to, rest: func() error { rests++; return nil }}
	var deleted [][]byte
	for round := range 4 {
		view, err := f.View()
		if err != nil {
			t.Fatal(err)
		}
		want, err := storetest.Dump(view)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.round(view, deleted); err != nil {
			t.Fatal(err)
		}
		view.Release()
		copied, err := to.View()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := storetest.Dump(copied); err != nil || got != want {
			t.Fatalf("round %d: the copy has %d bytes of records, the file %d: %v", round, len(got), len(want), err)
		}
		copied.Release()
		deleted = changeFile(t, f, round)
	}
	if err := to.Discard(); err != nil {
		t.Fatal(err)
	}
	if rests == 0 {
		t.Error("it never rested")
	}
}

// changeFile appends revisions, deletes some as a compaction does, and changes, adds and deletes small records.
func changeFile(t *testing.T, f dbfile.File, round int) (deleted [][]byte) {
	t.Helper()
	w, err := f.Begin()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		key := schema.AppendVersionKey(nil, proto.Version{Main: proto.Revision(1000*(round+1) + i)})
		lease := fmt.Appendf(nil, "lease%03d", (i*7+round*13)%50)
		errs := []error{
			w.Put(proto.BucketKey, key, make([]byte, 60_000)),
			w.Put(proto.BucketLease, lease, fmt.Append(nil, round, i)),
			w.Delete(proto.BucketLease, fmt.Appendf(nil, "lease%03d", (i*3+round*5)%50)),
			w.Put(proto.BucketMeta, schema.MetaConsistentIndex, fmt.Appendf(nil, "%08d", round)),
		}
		if i%3 == 0 {
			gone := schema.AppendVersionKey(nil, proto.Version{Main: proto.Revision(2 + 30*round + i)})
			errs = append(errs, w.Delete(proto.BucketKey, gone))
			deleted = append(deleted, gone)
		}
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.Commit(); err != nil {
		t.Fatal(err)
	}
	return deleted
}

// TestBackend_DefragmentationsShareOneRunAndAreBounded: all who ask before it begins share a run; who asks while it is
// under way gets the next one; more than the bound are refused.
func TestBackend_DefragmentationsShareOneRunAndAreBounded(t *testing.T) {
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	jobs := make(chan func(), 10)
	log := stillLog{questions: make(chan func(error), 100), views: make(chan dbfile.FileView, 100)}
	handle := startWith(t, Config{File: file, Log: log, Store: log}, storetest.Launching(func(job func()) { jobs <- job }))
	ask := func() actors.Reply[struct{}] {
		m := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
		handle.Defragment(m)
		return m.Reply
	}
	first := ask()
	begun := storetest.Receive(t, jobs)
	var waiting []actors.Reply[struct{}]
	for range defragmentationsWaitingMax - 1 {
		waiting = append(waiting, ask())
	}
	if _, err := ask().Wait(storetest.TestContext(t)); !errors.Is(err, ErrDefragmentationsWaiting) {
		t.Fatalf("one more than the bound: %v", err)
	}
	finish := func(round func()) {
		round()                      // the first round of a run
		storetest.Receive(t, jobs)() // a model's round is short, so that the second is the last
		storetest.Receive(t, log.views).Release()
	}
	finish(begun)
	if _, err := first.Wait(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
	next := storetest.Receive(t, jobs)
	if _, _, done := waiting[0].Poll(); done {
		t.Fatal("answered by a run that began before it asked")
	}
	finish(next)
	for _, reply := range waiting {
		if _, err := reply.Wait(storetest.TestContext(t)); err != nil {
			t.Fatal(err)
		}
	}
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
	if len(jobs) > 0 {
		t.Error("a third run began")
	}
}

// startWith starts a backend with a manual clock.
func startWith(t *testing.T, cfg Config, dispatcher actors.Dispatcher) Client {
	t.Helper()
	sys := actors.NewSystem(actors.Config{
		Name: "test", Clock: actorstest.NewManualClock(), Fatal: func(_ string, reason any, _ []byte) { t.Error(reason) },
		Dispatcher: dispatcher,
	})
	cfg.Revision, cfg.CheckpointWrites = 1, 1
	handle, err := Spawn(sys, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return handle
}

// TestDefragmentation_CompactionWaitsWhenTooMuchIsRemembered: the keys of deleted records are bounded.
func TestDefragmentation_CompactionWaitsWhenTooMuchIsRemembered(t *testing.T) {
	var none *defragmentation
	if new(defragmenter).holdsDeletions() || none.last() {
		t.Fatal("no run holds a compaction back")
	}
	d := &defragmentation{}
	key := schema.AppendVersionKey(nil, proto.Version{Main: 1})
	steps := 0
	for ; !(&defragmenter{run: d}).holdsDeletions(); steps++ {
		d.forget([]proto.BucketWrite{
			{Bucket: proto.BucketKey, Key: key, Delete: true}, {Bucket: proto.BucketMeta, Key: schema.MetaFinished, Value: key},
		})
	}
	if d.deletedBytes < copyDeletionsMax || len(d.deleted) != steps || d.deletedBytes > copyDeletionsMax+len(key) {
		t.Fatalf("%d bytes after %d steps", d.deletedBytes, steps)
	}
}

// TestBackend_DefragmentationThatFailsLeavesNothing: the caller gets the reason, the copy is deleted, and the file goes
// on.
func TestBackend_DefragmentationThatFailsLeavesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	broken := errors.New("input/output error")
	file, err := boltfile.Open(path, boltfile.Options{AddressBytes: 64 << 20, NoSync: true,
		AtCopyStep: func(dbfile.CopyStep) error {
			return broken
		}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { t.Error(reason) })
	m := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
	handle.Defragment(m)
	if _, err := m.Reply.Wait(storetest.TestContext(t)); !errors.Is(err, broken) ||
		!strings.Contains(err.Error(), "as it was") {
		t.Fatalf("answer: %v", err)
	}
	if beside := storetest.FilesBeside(t, path); len(beside) > 0 {
		t.Errorf("left beside the file: %v", beside)
	}
	commitEmpty(t, handle, log, 1).Release()
	if err := handle.Stop(storetest.TestContext(t)); err != nil {
		t.Fatal(err)
	}
}

// TestBackend_StopEndsADefragmentation: a member that stops does not wait for a copy.
func TestBackend_StopEndsADefragmentation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	file, err := boltfile.Open(path, boltfile.Options{AddressBytes: 64 << 20, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	fillFile(t, file, 200, 100_000)
	resting, proceed := make(chan struct{}), make(chan struct{})
	log := stillLog{questions: make(chan func(error), 100), views: make(chan dbfile.FileView, 100)}
	pause := func(ctx context.Context, d time.Duration) error {
		select {
		case resting <- struct{}{}:
		case <-proceed:
		}
		<-proceed
		return actors.Pause(ctx, d)
	}
	handle := startWith(t, Config{File: file, Log: log, Store: log, pause: pause}, nil)
	m := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
	handle.Defragment(m)
	storetest.Receive(t, resting)
	stopped := make(chan error, 1)
	go func() { stopped <- handle.Stop(storetest.TestContext(t)) }()
	var late []actors.Reply[struct{}]
	storetest.WaitUntil(t, "the backend turns callers away", func() bool {
		m := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
		late = append(late, m.Reply)
		handle.Defragment(m)
		return slices.ContainsFunc(late, func(reply actors.Reply[struct{}]) bool {
			_, err, done := reply.Poll()
			return done && errors.Is(err, actors.ErrStopped)
		})
	})
	close(proceed)
	if err := storetest.Receive(t, stopped); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Reply.Wait(storetest.TestContext(t)); !errors.Is(err, actors.ErrStopped) {
		t.Errorf("the caller got %v", err)
	}
	if beside := storetest.FilesBeside(t, path); len(beside) > 0 {
		t.Errorf("left beside the file: %v", beside)
	}
}

// TestBackend_SnapshotsAreBoundedAndGivenBack: more than the bound are refused, and a closed one makes room; a caller
// that has gone takes none.
func TestBackend_SnapshotsAreBoundedAndGivenBack(t *testing.T) {
	file := storetest.OpenTestFile(t, boltfile.Options{NoSync: true})
	fillFile(t, file, 100, 1000)
	log, handle := startStill(t, actorstest.NewManualClock(), file, func(reason any) { t.Error(reason) })
	ask := func() *SnapshotFile {
		m := &SnapshotFile{Reply: actors.NewReply[*Snapshot]()}
		handle.Snapshot(m)
		return m
	}
	var open []*Snapshot
	for range SnapshotsOpenMax {
		s, err := ask().Reply.Wait(storetest.TestContext(t))
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, s)
	}
	if _, err := ask().Reply.Wait(storetest.TestContext(t)); !errors.Is(err, ErrSnapshotsOpen) {
		t.Fatalf("one more than the bound: %v", err)
	}
	commitEmpty(t, handle, log, 1).Release() // an open snapshot holds nothing but disk
	if n := file.OpenViews(); n > 1 {
		t.Errorf("%d handles are open besides the backend's", n-1)
	}
	want := dumpFile(t, openCopy(t, open[0]))
	if want == "" || !strings.Contains(want, "key ") {
		t.Errorf("the snapshot holds %q", want)
	}
	for _, s := range open {
		if err := errors.Join(s.Close(), s.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 * SnapshotsOpenMax {
		gone := &SnapshotFile{Reply: actors.NewReply[*Snapshot]()}
		gone.Abandon()
		handle.Snapshot(gone)
		if _, err := gone.Reply.Wait(storetest.TestContext(t)); !errors.Is(err, errSnapshotAbandoned) {
			t.Fatalf("a caller that has gone got %v", err)
		}
	}
	s, err := ask().Reply.Wait(storetest.TestContext(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Close(), handle.Stop(storetest.TestContext(t))); err != nil {
		t.Fatal(err)
	}
}

// openCopy opens a snapshot as a database.
func openCopy(t *testing.T, s *Snapshot) dbfile.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	out, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(out, io.NewSectionReader(s, 0, s.Size())); err != nil {
		t.Fatal(err)
	}
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	f, err := boltfile.Open(path, boltfile.Options{AddressBytes: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// TestRestingView_RestsAndStops: a hash of a large file lets others through, and ends when the member stops.
func TestRestingView_RestsAndStops(t *testing.T) {
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	fillFile(t, file, 100, hashBatchBytes/10)
	view, err := file.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Release()
	rests := 0
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	resting := &restingView{FileView: view, rest: func() error {
		rests++
		return context.Cause(ctx)
	}}
	if _, err := hashWholeFile(resting); err != nil || rests < 3 {
		t.Fatalf("%d rests: %v", rests, err)
	}
	cancel(actors.ErrStopped)
	if _, err := hashWholeFile(resting); !errors.Is(err, actors.ErrStopped) {
		t.Fatalf("after the stop: %v", err)
	}
}
