package backend

import (
	"errors"
	"os"
	"testing"
	"time"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/storetest"
)

func TestSnapshotJob_OnlyASlowReaderCausesACopy(t *testing.T) {
	const size = 10 * snapshotRateMin
	for _, c := range []struct {
		read int64
		age  time.Duration
		due  bool
	}{
		{0, 0, false}, {0, snapshotGrace, true},
		{size / 2, 5 * time.Second, false}, {size / 2, 7 * time.Second, true},
		{100 * size, 12 * time.Second, true}, // reading it again earns no time
	} {
		j := &snapshotJob{request: &SnapshotFile{Streamed: true}, snapshot: &Snapshot{size: size}}
		j.snapshot.read.Store(c.read)
		if j.due(j.opened.Add(c.age)) != c.due {
			t.Errorf("wrong result for %+v", c)
		}
	}
}

// scratchHook is a File that calls before whenever a snapshot is about to be copied.
type scratchHook struct {
	dbfile.File
	before func() error
}

func (f *scratchHook) Scratch() (dbfile.Scratch, error) {
	if err := f.before(); err != nil {
		return nil, err
	}
	return f.File.Scratch()
}

func TestStreamSnapshot_AStalledReaderLosesItsTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		atCopy func(*Snapshot) error
		want   error
	}{
		"copied":           {func(*Snapshot) error { return nil }, nil},
		"disk full":        {func(*Snapshot) error { return dbfile.ErrDiskFull }, dbfile.ErrDiskFull},
		"closed meanwhile": {(*Snapshot).Close, os.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			opened, clock := make(chan *Snapshot, 1), actorstest.NewManualClock()
			file := &scratchHook{storetest.OpenTestFile(t, boltfile.Options{NoSync: true}),
				func() error { return c.atCopy(<-opened) }}
			fillFile(t, file, 100, 1000)
			want := dumpFile(t, file)
			log, handle := startStill(t, clock, file, func(reason any) { t.Error(reason) })
			m := &SnapshotFile{Streamed: true, Reply: actors.NewReply[*Snapshot]()}
			handle.Snapshot(m)
			s, err := m.Reply.Wait(storetest.TestContext(t))
			storetest.NoError(t, err)
			opened <- s
			commitEmpty(t, handle, log, 1).Release()
			if dumpFile(t, openCopy(t, s)) != want || len(opened) == 0 {
				t.Fatal("the snapshot was not served from its transaction")
			}
			storetest.WaitUntil(t, "the transaction ends", func() bool {
				clock.Advance(snapshotGrace)
				return file.OpenViews() == 1
			})
			if _, err := s.ReadAt(make([]byte, 1), 0); !errors.Is(err, c.want) {
				t.Fatalf("read: %v, want %v", err, c.want)
			}
			if c.want == nil && dumpFile(t, openCopy(t, s)) != want {
				t.Error("the copy has other records")
			}
			storetest.NoError(t, errors.Join(s.Close(), handle.Stop(storetest.TestContext(t))))
		})
	}
}
