package backend

import (
	"errors"
	"os"
	"testing"
	"time"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/storetest"
)

func TestSnapshotJob_CopiesOnlyWhereThatIsCheaper(t *testing.T) {
	const size, far, slow = 10 * snapshotRateMin, 1 << 50, time.Hour
	for name, c := range map[string]struct {
		read, grown, pending, belowQuota int64
		age                              time.Duration
		replaced, due                    bool
	}{
		"no writes":               {0, 0, 0, far, slow, false, false},
		"light writes":            {0, size / 10, size / 10, far, slow, false, false},
		"new keys":                {0, 2 * size, size / 10, far, slow, false, false},
		"free pages suffice":      {0, 0, size, far, slow, false, false},
		"heavy writes":            {size / 2, size, size, far, slow, false, true},
		"nearly read":             {size / 10 * 9, size, size, far, slow, false, false},
		"just opened":             {1, size, size, far, 0, false, false},
		"fast reader":             {size / 2, size, size, far, 5 * time.Second, false, false},
		"slower reader":           {size / 2, size, size, far, 7 * time.Second, false, true},
		"near the quota":          {size / 2, size / 10, size / 10, size / 10, slow, false, true},
		"idle at the quota":       {0, 4096, 4096, 0, slow, false, false},
		"read again at the quota": {100 * size, size, size, 0, 12 * time.Second, false, true},
		"database replaced":       {0, size, size, 0, slow, true, false},
	} {
		j := &snapshotJob{request: &SnapshotFile{Streamed: true}, snapshot: &Snapshot{size: size}, replaced: c.replaced}
		j.snapshot.read.Store(c.read)
		j.measure(dbfile.FileSizes{Total: size + c.grown, Pending: c.pending})
		if j.due(j.opened.Add(c.age), c.belowQuota) != c.due {
			t.Errorf("%s: due is %v", name, !c.due)
		}
	}
}

// scratchHook is a File that calls before whenever a snapshot is about to be copied.
type scratchHook struct {
	dbfile.File
	dbfile.Disk
	before func() error
	free   int64
}

func (f *scratchHook) DiskFree() int64 { return f.free }

func (f *scratchHook) Scratch() (dbfile.Scratch, error) {
	if err := f.before(); err != nil {
		return nil, err
	}
	return f.File.Scratch()
}

// stream opens a streamed snapshot.
func (b *steppedBackend) stream(m *SnapshotFile) *Snapshot {
	b.t.Helper()
	m.Streamed, m.Reply = true, actors.NewReply[*Snapshot]()
	b.handle.Snapshot(m)
	b.pass(0)
	b.work()
	s, err := m.Reply.Wait(storetest.TestContext(b.t))
	storetest.NoError(b.t, err)
	return s
}

func TestStreamSnapshot_AStalledReaderGoesOnWithOrWithoutACopy(t *testing.T) {
	const plenty, heavy = 1 << 40, 8
	succeed := func(*scratchHook, *Snapshot) error { return nil }
	for name, c := range map[string]struct {
		writes        int
		free          int64
		atCopy        func(*scratchHook, *Snapshot) error
		copies, views int
		want          error
	}{
		"copied":       {heavy, plenty, succeed, 1, 1, nil},
		"light writes": {1, plenty, succeed, 0, 2, nil},
		"little space": {heavy, dbfile.HeadroomBytes, succeed, 0, 2, nil},
		"copy fails":   {heavy, plenty, func(*scratchHook, *Snapshot) error { return dbfile.ErrDiskFull }, 1, 2, nil},
		"space shrinks": {heavy, plenty, func(f *scratchHook, _ *Snapshot) error {
			f.free = dbfile.HeadroomBytes
			return nil
		}, 1, 2, nil},
		"closed meanwhile": {heavy, plenty, func(_ *scratchHook, s *Snapshot) error { return s.Close() }, 1, 1, os.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			file := &scratchHook{Disk: dbfile.DiskOf(nil),
				File: storetest.OpenTestFile(t, boltfile.Options{NoSync: true}), free: c.free}
			fillFile(t, file, 100, 1000)
			want, b := dumpFile(t, file), newSteppedBackend(t, Config{File: file})
			s, copies := b.stream(&SnapshotFile{}), 0
			file.before = func() error {
				copies++
				return c.atCopy(file, s)
			}
			for range c.writes {
				b.write([]proto.BucketWrite{{Bucket: proto.BucketLease, Key: []byte("a"), Value: make([]byte, 1<<19)}})
			}
			for range 3 {
				b.pass(snapshotGrace)
				b.work()
			}
			if copies != c.copies || file.OpenViews() != c.views {
				t.Errorf("%d copies and %d open transactions", copies, file.OpenViews())
			}
			if s.HoldsSpace() != (c.writes == heavy) {
				t.Errorf("it holds space: %v", s.HoldsSpace())
			}
			if _, err := s.ReadAt(make([]byte, 1), 0); !errors.Is(err, c.want) {
				t.Fatalf("read: %v, want %v", err, c.want)
			}
			if c.want == nil && dumpFile(t, openCopy(t, s)) != want {
				t.Error("the snapshot has other records")
			}
			storetest.NoError(t, s.Close())
		})
	}
}

func TestStreamSnapshot_IsInspectedWithoutACopy(t *testing.T) {
	file := storetest.OpenTestFile(t, boltfile.Options{NoSync: true})
	b := newSteppedBackend(t, Config{File: file})
	b.write(nil)
	s := b.stream(&SnapshotFile{})
	defer func() { storetest.NoError(t, s.Close()) }()
	b.write([]proto.BucketWrite{storetest.Record(proto.BucketKey, "not a revision", "x")})
	if info, err := s.Inspect(); err != nil || info.Index != 1 {
		t.Errorf("index %d: %v", info.Index, err)
	}
	damaged := b.stream(&SnapshotFile{})
	defer func() { storetest.NoError(t, damaged.Close()) }()
	if _, err := damaged.Inspect(); !errors.Is(err, dbfile.ErrDamaged) {
		t.Errorf("a snapshot with a damaged record: %v", err)
	}
}
