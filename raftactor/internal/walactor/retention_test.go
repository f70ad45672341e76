package walactor

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"troupe/proto"
	"troupe/raftactor/disk"
	"troupe/raftactor/internal/wal"
)

const retentionSegmentBytes = 4096

// retainingWAL has 20 segments, all but the last of them released.
func retainingWAL(t *testing.T, r Retain) *handWAL {
	t.Helper()
	w := newHandWAL(t, retentionSegmentBytes)
	w.actor.cfg.Log.UseSpares(false)
	w.turn(r)
	for i := 0; i < 200 && w.segments() < 20; i++ {
		w.write(1000)
	}
	w.snapshot()
	return w
}

// purgeAll fires the timer for as long as it is set, at most 30 times, and returns the number of segments.
func (w *handWAL) purgeAll() int {
	for i := 0; i < 30 && w.actor.purgeScheduled; i++ {
		w.turn(walPurge{})
	}
	return w.segments()
}

func TestRetention_KeepsWhatIsNeededWithinItsBytes(t *testing.T) {
	w := retainingWAL(t, Retain{Bytes: 1 << 20})
	if n := w.purgeAll(); n != 20 {
		t.Fatalf("%d segments while all are needed", n)
	}
	w.turn(Retain{Bytes: 14 * retentionSegmentBytes})
	if n := w.purgeAll(); n != 15 {
		t.Fatalf("%d segments within the bytes of 14", n)
	}
	after := proto.Index(w.seq - 25)
	w.turn(Retain{After: after, Bytes: 1 << 20})
	if n := w.purgeAll(); n <= 5 || n >= 15 {
		t.Fatalf("%d segments for 25 entries", n)
	}
	if _, err := wal.NewReader(w.actor.cfg.Log).Read(after, proto.Index(w.seq), 1); err != nil {
		t.Fatal(err)
	}
	w.turn(Retain{})
	if n := w.purgeAll(); n != 5 || w.actor.purgeScheduled {
		t.Fatalf("%d segments when none is needed; the timer runs: %t", n, w.actor.purgeScheduled)
	}
}

func TestRetention_KeepsTheMoreOfWhatRaftAndTheTailNeed(t *testing.T) {
	w := retainingWAL(t, Retain{Tail: true, Bytes: 1 << 20})
	for _, step := range []struct {
		retain   Retain
		segments int
	}{
		{Retain{}, 20},
		{Retain{Bytes: 9 * retentionSegmentBytes}, 20},
		{Retain{Tail: true, Bytes: 14 * retentionSegmentBytes}, 15},
		{Retain{Tail: true, After: proto.Index(w.seq), Bytes: 1 << 20}, 10},
	} {
		if w.turn(step.retain); w.purgeAll() != step.segments {
			t.Errorf("%d segments after %+v, want %d", w.segments(), step.retain, step.segments)
		}
	}
}

func TestRetention_ASnapshotDoesNotDeleteAllRetainedSegmentsAtOnce(t *testing.T) {
	w := retainingWAL(t, Retain{Bytes: 1 << 20})
	w.turn(Retain{})
	for i := 0; i < 20 && w.segments() < 22; i++ {
		w.write(1000)
	}
	if w.snapshot(); w.segments() != 20 {
		t.Errorf("%d segments are left", w.segments())
	}
}

func TestRetention_YieldsWhenSpaceIsShort(t *testing.T) {
	const database = 100_000
	w := retainingWAL(t, Retain{Bytes: 1 << 20, DatabaseBytes: database})
	const reserve = database + freeSegmentsMin*retentionSegmentBytes
	for _, step := range []struct{ free, segments int }{
		{reserve, 20}, {reserve - 3*retentionSegmentBytes, 17}, {database, 5},
	} {
		w.disk.SetSpace(int64(step.free))
		if w.turn(walPurge{}); w.segments() != step.segments {
			t.Errorf("%d segments with %d bytes free, want %d", w.segments(), step.free, step.segments)
		}
	}
}

// sizedDisk is a file system of a known size. Its numbers are segments, and forLog is what it has for the log.
type sizedDisk struct {
	disk.Disk
	log           *wal.Log
	total, forLog int64
}

func (d sizedDisk) FreeBytes(string) int64 {
	return (d.forLog - int64(d.log.Segments())) * retentionSegmentBytes
}

func (d sizedDisk) Usage(dir string) disk.Usage {
	return disk.Usage{AvailableBytes: d.FreeBytes(dir), TotalBytes: d.total * retentionSegmentBytes}
}

func TestRetention_LeavesAShareOfTheFileSystem(t *testing.T) {
	for name, c := range map[string]struct{ percent, total, available, retained int64 }{ // in segments
		"enough is available":        {15, 1000, 150, 15},
		"a little is missing":        {15, 1000, 146, 11},
		"filled by something else":   {15, 1000, 110, 2},
		"a large disk, nearly full":  {15, 100_000, 1000, 15},
		"no share is asked for":      {0, 1000, 110, 15},
		"the size is unknown":        {15, 0, 110, 15},
		"the reserve is still first": {15, 100, freeSegmentsMin - 15, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := retainingWAL(t, Retain{Bytes: 1 << 20})
			w.actor.cfg.Disk = sizedDisk{w.disk, w.actor.cfg.Log, c.total, c.available + int64(w.segments())}
			w.actor.cfg.AvailablePercent = c.percent
			if got := int64(w.purgeAll() - w.actor.cfg.SegmentsKept); got != c.retained {
				t.Errorf("%d segments are retained, want %d", got, c.retained)
			}
		})
	}
}

func TestReader_RefusesABacklogAboveTheLimit(t *testing.T) {
	w := retainingWAL(t, Retain{Bytes: 1 << 20})
	a := readerActor{reader: wal.NewReader(w.actor.cfg.Log)}
	for segments, want := range map[int64]error{19: nil, 18: errBacklog} {
		_, err := a.read(&Read{After: 1, Through: proto.Index(w.seq), BacklogBytesMax: segments * retentionSegmentBytes})
		if !errors.Is(err, want) {
			t.Errorf("with a limit of %d segments: %v", segments, err)
		}
	}
}

// checkReader requires that, whatever the crashes have left, a reader finds the committed entries that a start finds.
func (c *crashRun) checkReader(log *wal.Log, r *wal.Recovered) error {
	commit := log.Commit()
	after := r.Start.Index + 1
	if commit <= after {
		return nil
	}
	found, err := wal.NewReader(log).Read(after, commit, 1<<30)
	same := func(a, b *raftpb.Entry) bool {
		return a.GetIndex() == b.GetIndex() && a.GetTerm() == b.GetTerm() && string(a.GetData()) == string(b.GetData())
	}
	if err != nil || found.PrevTerm != r.TermAt(after) ||
		!slices.EqualFunc(found.Entries, r.Entries[after-r.After:commit-r.After], same) {
		return errors.Join(fmt.Errorf("a reader finds other entries after %d than a start", after), err)
	}
	return nil
}
