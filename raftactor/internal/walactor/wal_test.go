package walactor

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"

	"troupe/actors"
	"troupe/actors/actorstest"
	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/disktest"
	"troupe/raftactor/internal/fixture"
	"troupe/raftactor/internal/wal"
)

// completions records what the wal actor tells raft.
type completions struct {
	mu        sync.Mutex
	persists  []uint64
	snapshots []proto.Index
	failures  []proto.Index
	room      FreeSpace
}

func (c *completions) Persisted(upTo uint64, room FreeSpace) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.persists = append(c.persists, upTo)
	c.room = room
}

func (c *completions) SnapshotFailed(index proto.Index) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures = append(c.failures, index)
}

func (c *completions) SnapshotSaved(index proto.Index) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.snapshots = append(c.snapshots, index)
}

// last gives the newest persisted number, and whether the numbers rose.
func (c *completions) last() (seq uint64, ordered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.persists) > 0 {
		seq = c.persists[len(c.persists)-1]
	}
	return seq, slices.IsSorted(c.persists)
}

// walFixture is a wal actor on a simulated disk.
type walFixture struct {
	disk    *disktest.Disk
	client  Client
	owner   *completions
	metrics *LogMetrics
}

func spawnTestWAL(t *testing.T, cfg actors.Config) *walFixture {
	t.Helper()
	f := &walFixture{disk: disktest.New(1), owner: &completions{}}
	f.disk.SetSegmentBytes(1 << 20)
	if err := f.disk.MakeDir(crashSnapDir); err != nil {
		t.Fatal(err)
	}
	log, err := wal.Create(f.disk, crashWALDir, readMeta)
	if err != nil {
		t.Fatal(err)
	}
	if f.metrics, err = NewLogMetrics(prometheus.NewRegistry()); err != nil {
		t.Fatal(err)
	}
	cfg.Log = zerolog.Nop()
	f.client, err = Spawn(actors.NewSystem(cfg), Config{
		Log: log, Disk: f.disk, SnapDir: crashSnapDir, Owner: f.owner, Logger: zerolog.Nop(),
		Meter: &Meter{Metrics: f.metrics, Now: time.Now},
	})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func entryAppend(seq uint64) *Append {
	return &Append{
		HardState: fixture.LogState(1, 1, seq), Entries: []*raftpb.Entry{fixture.LogEntry(1, seq, []byte("data"))},
		MustSync: true, Seq: seq,
	}
}

func TestWAL_WhatArrivedDuringAnFsyncIsOneWriteAndOneFsync(t *testing.T) {
	stepper := actorstest.NewStepper(1)
	f := spawnTestWAL(t, actors.Config{Name: "wal", Dispatcher: stepper})
	stepper.Run(10)
	const appends = 100
	before := f.disk.Operations()
	for seq := uint64(1); seq <= appends; seq++ {
		if err := f.client.Tell(entryAppend(seq)); err != nil {
			t.Fatal(err)
		}
	}
	stepper.Run(10)
	if seq, _ := f.owner.last(); seq != appends {
		t.Errorf("persisted up to %d", seq)
	}
	if n := f.disk.Syncs(disk.Append); n != 1 {
		t.Errorf("%d fsyncs for %d appends", n, appends)
	}
	if n := f.disk.Operations() - before; n != 2 {
		t.Errorf("%d operations, want a write and a sync", n)
	}
}

func TestWAL_RaftHearsOfASyncForAConfirmation(t *testing.T) {
	stepper := actorstest.NewStepper(1)
	f := spawnTestWAL(t, actors.Config{Name: "wal", Dispatcher: stepper})
	unsynced := entryAppend(1)
	unsynced.MustSync = false
	for _, m := range []Message{unsynced, &Confirm{Index: 1, Done: func(error) {}}} {
		if err := f.client.Tell(m); err != nil {
			t.Fatal(err)
		}
		stepper.Run(10)
	}
	if n := f.disk.Syncs(disk.Confirm); n != 1 || !slices.Equal(f.owner.persists, []uint64{0, 1, 1}) {
		t.Errorf("%d fsyncs, and raft was told %v", n, f.owner.persists)
	}
}

func TestWAL_AFullMailboxRefusesAndLosesNothing(t *testing.T) {
	stepper := actorstest.NewStepper(1)
	f := spawnTestWAL(t, actors.Config{Name: "wal", Dispatcher: stepper})
	stepper.Run(10)
	seq := uint64(0)
	for {
		err := f.client.Tell(entryAppend(seq + 1))
		if errors.Is(err, actors.ErrFull) {
			break
		}
		if err != nil || seq > walInboxMessagesMax {
			t.Fatalf("after %d appends: %v", seq, err)
		}
		seq++
	}
	if seq != walInboxMessagesMax {
		t.Errorf("full at %d", seq)
	}
	stepper.Run(100)
	if err := f.client.Tell(entryAppend(seq + 1)); err != nil {
		t.Fatalf("there is room again: %v", err)
	}
	stepper.Run(100)
	if got, ordered := f.owner.last(); got != seq+1 || !ordered {
		t.Errorf("persisted up to %d of %d, in order: %v", got, seq+1, ordered)
	}
}

func TestWAL_StopsUnderLoadAfterWritingWhatWasAdmitted(t *testing.T) {
	defer goleak.VerifyNone(t)
	f := spawnTestWAL(t, actors.Config{Name: "wal"})
	confirmed := make(chan error, 1)
	if err := f.client.Tell(&Confirm{Index: 1 << 40, Done: func(err error) { confirmed <- err }}); err != nil {
		t.Fatal(err)
	}
	admitted := make(chan uint64, 1)
	go func() {
		for seq := uint64(1); ; seq++ {
			if err := f.client.Tell(entryAppend(seq)); err != nil {
				if errors.Is(err, actors.ErrFull) {
					seq--
					continue
				}
				admitted <- seq - 1
				return
			}
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for seq, _ := f.owner.last(); seq < 200 && ctx.Err() == nil; seq, _ = f.owner.last() {
		runtime.Gosched()
	}
	if err := f.client.Stop(ctx); err != nil {
		t.Fatal(err)
	}
	want := fixture.Await(t, admitted)
	if got, ordered := f.owner.last(); got != want || !ordered {
		t.Errorf("persisted up to %d, %d were admitted, in order: %v", got, want, ordered)
	}
	if err := fixture.Await(t, confirmed); !errors.Is(err, actors.ErrStopped) {
		t.Errorf("the confirmation nothing can give got %v", err)
	}
	f.disk.Crash(9)
	_, r, err := wal.Open(f.disk, crashWALDir, wal.Options{})
	if err != nil || uint64(r.Last()) != want {
		t.Errorf("the log holds %v of %d (%v)", r, want, err)
	}
}

func TestWAL_AFailedFsyncEndsTheProcess(t *testing.T) {
	stepper := actorstest.NewStepper(1)
	var fatal []any
	f := spawnTestWAL(t, actors.Config{
		Name: "wal", Dispatcher: stepper,
		Fatal: func(_ string, reason any, _ []byte) { fatal = append(fatal, reason) },
	})
	f.disk.FailSync(disk.Append, 1)
	if err := f.client.Tell(entryAppend(1)); err != nil {
		t.Fatal(err)
	}
	stepper.Run(100)
	if len(fatal) != 1 {
		t.Errorf("fatal was called with %v", fatal)
	}
	if n := f.disk.Syncs(disk.Append); n != 1 {
		t.Errorf("the fsync was tried %d times", n)
	}
	if seq, _ := f.owner.last(); seq != 0 {
		t.Errorf("append %d was reported durable", seq)
	}
}

func TestWAL_SnapshotsReleaseOlderSegments(t *testing.T) {
	stepper, clock := actorstest.NewStepper(1), actorstest.NewManualClock()
	f := spawnTestWAL(t, actors.Config{Name: "wal", Dispatcher: stepper, Clock: clock})
	f.disk.SetSegmentBytes(1 << 20)
	seq := uint64(0)
	for snapshot := range 12 {
		for range 4 {
			seq++
			a := entryAppend(seq)
			a.Entries[0].Data = make([]byte, 300<<10)
			if err := f.client.Tell(a); err != nil {
				t.Fatal(err)
			}
			stepper.Run(100)
		}
		m := &Snapshot{
			Record: wal.SnapshotRecord{Index: proto.Index(seq), Term: 1, ConfState: &raftpb.ConfState{Voters: []uint64{1}}},
			Data:   []byte("{}"),
		}
		if err := f.client.Tell(m); err != nil {
			t.Fatal(err)
		}
		stepper.Run(100)
		clock.Advance(purgeInterval)
		stepper.Run(100)
		if len(f.owner.snapshots) != snapshot+1 {
			t.Fatalf("saved %v", f.owner.snapshots)
		}
	}
	segments, err := fixture.ListSegments(f.disk, crashWALDir)
	if err != nil || len(segments) != segmentsKept {
		t.Errorf("%d segments are left (%v)", len(segments), err)
	}
	files, err := wal.ListSnapFiles(f.disk, crashSnapDir)
	if err != nil || len(files) != snapFilesKept {
		t.Errorf("%d snapshot files are left (%v)", len(files), err)
	}
	f.disk.Crash(1)
	_, r, err := wal.Open(f.disk, crashWALDir, wal.Options{})
	if err != nil || uint64(r.Start.Index) != seq {
		t.Errorf("the log starts at %+v (%v)", r, err)
	}
}

// The first completion of a start says whether the disk is full, so that the first request is not refused as overload.
func TestWAL_TheFirstCompletionOfAStartKnowsAFullDisk(t *testing.T) {
	const segment = 1 << 20
	used := make([]byte, segment/2)
	for seed := range uint64(10) {
		d, log := spareLog(t, segment)
		if err := log.Append(fixture.LogState(1, 1, 1), []*raftpb.Entry{fixture.LogEntry(1, 1, used)}); err != nil {
			t.Fatal(err)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		full := seed%2 == 0
		if full {
			d.SetSpace(0)
		}
		log, _, err := wal.Open(d, crashWALDir, wal.Options{})
		if err != nil {
			t.Fatal(err)
		}
		stepper, owner := actorstest.NewStepper(seed), &completions{}
		client, err := Spawn(actors.NewSystem(actors.Config{Name: "wal", Dispatcher: stepper, Log: zerolog.Nop()}),
			Config{Meter: unregisteredMeter(), Log: log, Disk: d, SnapDir: crashWALDir, Owner: owner, Logger: zerolog.Nop()})
		if err != nil {
			t.Fatal(err)
		}
		if err := client.Tell(&Append{Entries: []*raftpb.Entry{fixture.LogEntry(1, 2, nil)}, MustSync: true,
			Seq: 1}); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			if len(owner.persists) == 0 {
				stepper.Step()
			}
		}
		if len(owner.persists) != 1 || owner.room.Full != full {
			t.Errorf("seed %d, disk full %v: completions %v with %+v", seed, full, owner.persists, owner.room)
		}
	}
}

func unregisteredMeter() *Meter {
	metrics, _ := NewLogMetrics(nil) // only registering can fail
	return &Meter{Metrics: metrics, Now: time.Now}
}
