package backend

import (
	"context"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
	"troupe/storeactor/internal/storetest"
)

func viewOf(t *testing.T, file dbfile.File) dbfile.FileView {
	t.Helper()
	view, err := file.View()
	storetest.NoError(t, err)
	t.Cleanup(view.Release)
	return view
}

// recordsOf returns one record for each revision from 1 to n.
func recordsOf(n, bytes int) (writes []proto.BucketWrite) {
	for i := range n {
		key := schema.AppendVersionKey(nil, proto.Version{Main: proto.Revision(i + 1)})
		writes = append(writes, proto.BucketWrite{Bucket: proto.BucketKey, Key: key, Value: make([]byte, bytes)})
	}
	return writes
}

// removing returns a compaction at rev that removes revision 1 and every nth after it.
func removing(rev, nth proto.Revision) *mvcc.CompactFile {
	var versions []proto.Version
	for main := proto.Revision(1); main <= rev; main += nth {
		versions = append(versions, proto.Version{Main: main})
	}
	return &mvcc.CompactFile{Revision: rev, Removed: mvcc.NewRemoved(versions)}
}

// countingView counts the records that scans read.
type countingView struct {
	dbfile.FileView
	read int
}

func (v *countingView) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	return v.FileView.Scan(bucket, from, to, func(key, value []byte) bool {
		v.read++
		return f(key, value)
	})
}

func TestDeletion_StepsAreBoundedAndReadWhatTheyDelete(t *testing.T) {
	for name, c := range map[string]struct {
		records, bytes, nth, limit int
		want                       []int
	}{
		"adjacent":       {records: 25, bytes: 1, nth: 1, limit: 10, want: []int{10, 10, 5}},
		"few among many": {records: 3000, bytes: 1, nth: 1000, limit: 10, want: []int{3}},
		"large":          {records: 7, bytes: compactionBatchBytes / 3, nth: 1, limit: 10, want: []int{3, 3, 1}},
		"scattered":      {records: 3000, bytes: 1, nth: 2, limit: 5000, want: []int{1016, 484}},
	} {
		file := modelfile.NewModelFile(modelfile.ModelOptions{})
		storetest.NoError(t, dbfile.Commit(file.Begin, recordsOf(c.records, c.bytes)...))
		view := &countingView{FileView: viewOf(t, file)}
		d := newDeletion(removing(proto.Revision(c.records), proto.Revision(c.nth)), -1, 0, c.limit)
		var got []int
		for done := false; !done && len(got) < 10; {
			step, err := d.reader.step(t.Context(), view, 1)
			storetest.NoError(t, err)
			got, done = append(got, step.deletes), step.done
		}
		if !slices.Equal(got, c.want) || view.read > 2*c.records/c.nth {
			t.Errorf("%s: steps of %v read %d records, want steps of %v", name, got, view.read, c.want)
		}
	}
}

// prefetchingView requires that a record is announced before it is read.
type prefetchingView struct {
	dbfile.FileView
	announced map[string]bool
	t         *testing.T
}

func (prefetchingView) Paging() bool { return true }

func (v prefetchingView) Prefetch(_ proto.Bucket, keys [][]byte, deleting bool) {
	for _, key := range keys {
		v.announced[string(key)] = deleting
	}
}

func (v prefetchingView) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	if !v.announced[string(from)] {
		v.t.Errorf("%x is read unannounced", from)
	}
	return v.FileView.Scan(bucket, from, to, f)
}

func TestDeletion_StepsAnnounceTheirRecords(t *testing.T) {
	const records = 4*compactionAhead + 2
	file := modelfile.NewModelFile(modelfile.ModelOptions{})
	storetest.NoError(t, dbfile.Commit(file.Begin, recordsOf(records, 1)...))
	view := prefetchingView{viewOf(t, file), map[string]bool{}, t}
	d := newDeletion(removing(records, 2), -1, 0, records)
	step, err := d.reader.step(t.Context(), view, 1)
	if err != nil || step.deletes != records/2 || !step.done {
		t.Fatalf("the step deletes %d, done: %t, %v", step.deletes, step.done, err)
	}
}

// steppedBackend is a backend on a manual clock whose worker runs when the test says so.
type steppedBackend struct {
	realStore
	t      *testing.T
	stage  *storetest.CrashStage
	handle Client
	index  proto.Index
	jobs   []func()
}

func newSteppedBackend(t *testing.T, cfg Config) *steppedBackend {
	b := &steppedBackend{realStore: realStore{make(chan proto.Revision, 100)}, t: t, stage: storetest.NewCrashStage()}
	b.stage.Died = func(reason any) { t.Errorf("the backend died: %v", reason) }
	if cfg.File == nil {
		cfg.File = modelfile.NewModelFile(modelfile.ModelOptions{})
	}
	cfg.Log, cfg.Store, cfg.CheckpointWrites = b, b, 1
	b.stage.Launch = func(job func()) { b.jobs = append(b.jobs, job) }
	var err error
	b.handle, err = Spawn(b.stage.Sys, cfg)
	storetest.NoError(t, err)
	return b
}

// pass lets time pass and the backend do all that is due.
func (b *steppedBackend) pass(d time.Duration) {
	b.stage.Advance(d)
	for n := 0; b.stage.Step(); n++ {
		if n == 10_000 {
			b.t.Fatal("the backend does not come to rest")
		}
	}
}

func (b *steppedBackend) write(batch []proto.BucketWrite) {
	b.index++
	b.handle.Write(&Write{Index: b.index, Term: 1, Batch: batch})
	b.pass(0)
}

func (b *steppedBackend) ask(revision proto.Revision, s *mvcc.State) actors.Reply[HashResult] {
	reply := actors.NewReply[HashResult]()
	b.handle.Hash(&HashRequest{Revision: revision, State: s, Reply: reply})
	b.pass(0)
	return reply
}

// work runs the jobs that wait, and returns their number.
func (b *steppedBackend) work() (n int) {
	for ; n < len(b.jobs); n++ {
		b.jobs[n]()
		b.pass(0)
	}
	b.jobs = nil
	return n
}

func TestCompaction_SpeedsUpOnlyWhenBehindTheWrites(t *testing.T) {
	const records, batch, pause = 2000, 10, 8 * time.Millisecond
	lease := proto.BucketWrite{Bucket: proto.BucketLease, Key: []byte("l"), Value: []byte("v")}
	for _, c := range []struct{ writesPerMillisecond, least, most int }{
		{0, 1590, 1600}, // the configured pace
		{5, 100, 150},   // a third of the 400 ms in which as many records are written
		{1000, 25, 40},  // the highest speed
	} {
		b := newSteppedBackend(t, Config{CompactionBatch: batch, CompactionPause: pause, CompactionPending: 1 << 30})
		b.write(recordsOf(records, 1))
		b.handle.Compact(removing(records, 1))
		took := 0
		for ; len(b.compacted) == 0 && took <= c.most; took++ {
			b.write(slices.Repeat([]proto.BucketWrite{lease}, c.writesPerMillisecond))
			b.pass(time.Millisecond)
		}
		if took < c.least || took > c.most {
			t.Errorf("%+v: the compaction took %d ms", c, took)
		}
	}
}

// endingView is cut off after so many records.
type endingView struct {
	dbfile.FileView
	left int
}

func (v *endingView) Scan(bucket proto.Bucket, from, to []byte, f func(key, value []byte) bool) error {
	err := v.FileView.Scan(bucket, from, to, func(key, value []byte) bool {
		v.left--
		return v.left >= 0 && f(key, value)
	})
	if v.left < 0 {
		return dbfile.ErrViewCutOff
	}
	return err
}

func TestDeletion_LosesNoRecordWhenItsViewIsCutOff(t *testing.T) {
	const records = 40
	for _, nth := range []proto.Revision{1, 2} {
		file := modelfile.NewModelFile(modelfile.ModelOptions{})
		storetest.NoError(t, dbfile.Commit(file.Begin, recordsOf(records, 1)...))
		want, err := (&compactionHash{revision: records, previous: -1}).compute(viewOf(t, file))
		storetest.NoError(t, err)
		d := newDeletion(removing(records, nth), -1, 0, records)
		for n := 0; n < 2*records && !d.committed(); n++ {
			step, err := d.reader.step(t.Context(), &endingView{viewOf(t, file), n % 4}, 1)
			storetest.NoError(t, err)
			d.next = &step
			d.takeNext()
			storetest.NoError(t, dbfile.Commit(file.Begin, d.piece()...))
		}
		got, err := d.hash.compute(viewOf(t, file))
		if err != nil || got != want || d.deleted != records/int(nth) || !d.current.done {
			t.Errorf("every %d: %d deleted, hash %+v, want %+v: %v", nth, d.deleted, got, want, err)
		}
	}
}

func TestCompactionHash_IsComputedOnlyWhenWanted(t *testing.T) {
	stored := new(StoredHashes)
	b := newSteppedBackend(t, Config{HashAtOnceBytes: -1, Stored: stored, CompactionPending: 1 << 30})
	b.write(recordsOf(20, 1))
	state := new(history).state(0)
	compact := func(rev proto.Revision) (walks int) {
		state.Revision, state.Compacted = 20, rev
		b.handle.Compact(removing(rev, 2))
		b.pass(0)
		storetest.Receive(t, b.compacted)
		return b.work()
	}
	if walks := compact(2) + compact(4); walks > 0 || len(stored.All()) > 0 {
		t.Fatalf("%d walks and the hashes %v, which nobody asked for", walks, stored.All())
	}
	reply := b.ask(4, state)
	b.work()
	if h, err, _ := reply.Poll(); err != nil || h.CompactRevision != 2 || h.HashRevision != 4 || h.Revision != 20 {
		t.Fatalf("the hash of the last compaction is %+v, %v", h, err)
	}
	if _, err, _ := b.ask(2, state).Poll(); !errors.Is(err, schema.ErrCompacted) {
		t.Fatalf("the hash of the compaction before it: %v", err)
	}
	for i := range proto.Revision(hashesAhead + 1) {
		compact(5 + i)
		if _, known := stored.at(5 + i); known != (i < hashesAhead) {
			t.Errorf("compaction %d after the request: hash known: %v", i+1, known)
		}
	}
}

// A hash that outlasts viewAgeMax under writes must end; those that only wait meanwhile must not pin pages.
func TestHash_KeepsItsHandleWhileItRuns(t *testing.T) {
	b := newSteppedBackend(t, Config{})
	b.write(recordsOf(3, 1))
	running := b.ask(0, new(history).state(0))
	b.write(nil)
	b.pass(time.Second)
	waiting := b.ask(0, new(history).state(0))
	for range 5 {
		b.write(nil)
		b.pass(viewAgeMax)
	}
	b.work()
	if _, err, done := running.Poll(); err != nil || !done {
		t.Errorf("the running hash: %v, done: %v", err, done)
	}
	if _, err, _ := waiting.Poll(); !errors.Is(err, dbfile.ErrViewCutOff) {
		t.Errorf("the waiting hash: %v", err)
	}
}

func TestHash_EndsWhenItsCallerLeavesUnlessItIsStored(t *testing.T) {
	const records = 4
	stored, left := new(StoredHashes), errors.New("the caller has left")
	var rests int
	b := newSteppedBackend(t, Config{HashAtOnceBytes: -1, Stored: stored, CompactionPending: 1 << 30,
		pause: func(context.Context, time.Duration) error { rests++; return nil }})
	b.write(recordsOf(records, hashBatchBytes))
	b.handle.Compact(removing(records, records))
	b.pass(time.Second)
	b.pass(time.Second)
	storetest.Receive(t, b.compacted)
	state := new(history).state(0)
	state.Revision, state.Compacted = records, records
	for name, c := range map[string]struct {
		request           HashRequest
		leavesAfter, want int // rests
		err               error
	}{
		"while it runs":    {HashRequest{Whole: true}, 1, 1, left},
		"before it runs":   {HashRequest{}, 0, 0, left},
		"the compaction's": {HashRequest{Revision: records}, 0, records - 1, nil},
	} {
		m := c.request
		rests, m.State, m.Reply = 0, state, actors.NewReply[HashResult]()
		m.Left = func() error { return map[bool]error{true: left}[rests >= c.leavesAfter] }
		b.handle.Hash(&m)
		b.pass(0)
		b.work()
		if _, err, done := m.Reply.Poll(); !done || !errors.Is(err, c.err) || rests != c.want {
			t.Errorf("%s: done %t after %d rests: %v", name, done, rests, err)
		}
	}
	if _, known := stored.at(records); !known {
		t.Error("the compaction's hash is not stored")
	}
}

func TestConcatCRC(t *testing.T) {
	data := make([]byte, 1<<21)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for _, n := range []int{0, 1, 17, 4096, 1<<20 - 1, len(data)} {
		first, second := crc32.Checksum(data[:len(data)-n], castagnoli), crc32.Checksum(data[len(data)-n:], castagnoli)
		if got, want := concatCRC(first, second, uint32(n)), crc32.Checksum(data, castagnoli); got != want {
			t.Errorf("%d bytes appended: %08x, want %08x", n, got, want)
		}
	}
}
