package backend

import (
	"context"
	"errors"
	"testing"
	"time"

	"troupe/actors"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/storetest"
)

// copyHook is a database on a disk with so much space, which calls atCopy when a defragmentation creates its copy.
type copyHook struct {
	dbfile.File
	dbfile.Disk
	free       func() int64
	atCopy     func()
	compresses bool
}

func (f *copyHook) MayCompress() bool { return f.compresses }

func (f *copyHook) DiskFree() int64       { return f.free() }
func (f *copyHook) DiskObtainable() int64 { return f.free() }

func (f *copyHook) Copy() (dbfile.FileCopy, error) {
	f.atCopy()
	return f.File.Copy()
}

func TestDefragment_OnASmallDiskIsRefusedOrHoldsCheckpointsBack(t *testing.T) {
	const records = 1000 // half of them are deleted, so the pages in use take more than the rest
	for name, c := range map[string]struct {
		size    int
		free    int64
		plenty  int // how often the disk reports plenty of space at first
		refused bool
	}{
		"too small":             {1000, records / 2 * 1000, 0, true},
		"less than is in use":   {1000, records / 2 * 1100, 0, false},
		"shrinks after a batch": {10_000, records * 10_000, 8, false},
	} {
		t.Run(name, func(t *testing.T) {
			file := &copyHook{Disk: dbfile.DiskOf(nil),
				File: storetest.OpenTestFile(t, boltfile.Options{NoSync: true}), free: func() int64 {
					if c.plenty--; c.plenty >= 0 {
						return 1 << 40
					}
					return c.free
				}}
			fillFile(t, file, records, c.size)
			b, m := newSteppedBackend(t, Config{File: file}), &DefragmentFile{Reply: actors.NewReply[struct{}]()}
			copied, before, want := false, file.Sizes().Total, dumpFile(t, file)
			file.atCopy = func() {
				copied = true
				b.stage.Advance(time.Second) // after a short round, checkpoints would wait anyway
			}
			b.handle.Defragment(m)
			b.pass(0)
			b.jobs[0]()
			b.jobs = b.jobs[1:]
			b.pass(0)
			b.write(putAt(t, 2*records, "later", 1))
			if waited := len(dumpFile(t, file)) == len(want); waited == c.refused {
				t.Errorf("the checkpoint waited: %v", waited)
			}
			b.work()
			_, err, _ := m.Reply.Poll()
			if errors.Is(err, dbfile.ErrDiskFull) != c.refused || copied == c.refused {
				t.Errorf("copied: %v, error: %v", copied, err)
			}
			if after := file.Sizes().Total; (after < before) == c.refused || len(dumpFile(t, file)) <= len(want) {
				t.Errorf("the size went from %d to %d, or records are missing", before, after)
			}
		})
	}
}

// defragmentWithoutSpace asks for a defragmentation on a compressing disk that reports one free byte, and runs it up to
// the start of its last round.
func defragmentWithoutSpace(t *testing.T) (*steppedBackend, *DefragmentFile) {
	t.Helper()
	file := &copyHook{Disk: dbfile.DiskOf(nil),
		File: storetest.OpenTestFile(t, boltfile.Options{NoSync: true}), compresses: true,
		free: func() int64 { return 1 }, atCopy: func() {},
	}
	fillFile(t, file, 1000, 10_000)
	b := newSteppedBackend(t, Config{File: file, pause: func(context.Context, time.Duration) error {
		t.Error("the copy paused")
		return nil
	}})
	m := &DefragmentFile{Reply: actors.NewReply[struct{}]()}
	b.handle.Defragment(m)
	b.pass(0)
	b.jobs[0]()
	b.jobs = b.jobs[1:]
	b.pass(0)
	return b, m
}

func TestDefragment_IsTriedOnACompressingDisk(t *testing.T) {
	b, m := defragmentWithoutSpace(t)
	rounds := b.work()
	if _, err, _ := m.Reply.Poll(); err != nil || rounds != 1 {
		t.Errorf("%d more rounds, error: %v", rounds, err)
	}
}

func TestDefragment_OnASmallDiskEndsAtAStop(t *testing.T) {
	b, m := defragmentWithoutSpace(t)
	storetest.NoError(t, b.handle.(*Ref).Ref.Tell(actors.Normal, &finishBackend{reply: actors.NewReply[struct{}]()}))
	b.pass(0)
	b.work()
	if _, err, _ := m.Reply.Poll(); !errors.Is(err, actors.ErrStopped) {
		t.Errorf("error: %v", err)
	}
}
