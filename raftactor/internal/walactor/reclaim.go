package walactor

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"troupe/actors"
	"troupe/raftactor/disk"
)

// reclaimStep labels the sync of a deleted segment. It is not among disk.Points, because no data depends on that
// sync.
const reclaimStep disk.Point = "reclaim a deleted segment"

// walReclaimed reports that the reclaim job has freed the oldest deleted segment.
type walReclaimed struct{}

func (walReclaimed) walMessage() {}

// deletedSegment is a segment that has been unlinked but is still open, and so still holds disk space. Freeing all of
// that space at once blocks the device, and with it the WAL's syncs, for about 30 ms. A job therefore truncates the
// file in steps. Between two steps, the wal actor may free the rest at once.
type deletedSegment struct {
	mu   sync.Mutex
	file disk.File // nil once the space is freed
}

// shrink truncates the file by reclaimStepBytes, and reports whether another step should follow. It syncs the file,
// because the file system's journal would otherwise merge the steps.
func (s *deletedSegment) shrink() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil {
		return false
	}
	size, err := s.file.Size()
	if err != nil || size == 0 {
		return false
	}
	if err := s.file.Truncate(max(0, size-reclaimStepBytes)); err != nil {
		return false
	}
	return s.file.Sync(reclaimStep) == nil
}

// free closes the file, which frees its remaining space. It returns false if the file was already closed.
func (s *deletedSegment) free() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil {
		return false
	}
	_ = s.file.Close() // nobody needs its contents
	s.file = nil
	return true
}

// removeSegment unlinks a segment, and leaves it to the reclaim job to free the space in steps. If the disk is short
// of space, or too many deleted segments are waiting, it frees the space at once.
func (a *walActor) removeSegment(path string) error {
	if len(a.deleted) == reclaimFilesMax || a.shortOfSpace() {
		return a.cfg.Disk.Remove(path)
	}
	file, err := a.cfg.Disk.Unlink(path)
	if file == nil {
		return err
	}
	a.deleted = append(a.deleted, &deletedSegment{file: file})
	if len(a.deleted) == 1 {
		a.reclaimOldest()
	}
	return nil
}

func (a *walActor) shortOfSpace() bool { return a.spares.full() || a.segmentsShort() > 0 }

func (a *walActor) reclaimOldest() {
	segment := a.deleted[0]
	d := a.cfg.Disk
	dir := a.cfg.Log.Dir()
	freeMin := a.freeBytesMin()
	a.self.Go(actors.Job[Message]{Name: "reclaim", Run: func(ctx context.Context) Message {
		defer segment.free()
		for ctx.Err() == nil && knownFree(d, dir, freeMin) {
			start := time.Now()
			if !segment.shrink() {
				break
			}
			actors.Progress(ctx)
			_ = actors.Pause(ctx, reclaimInterval-time.Since(start)) // the loop checks ctx
		}
		return walReclaimed{}
	}})
}

// knownFree reports whether the file system of dir is known to have so many bytes free.
func knownFree(d disk.Disk, dir string, bytes int64) bool {
	free := d.FreeBytes(dir)
	return free >= bytes && free != math.MaxInt64
}

func (a *walActor) onReclaimed() {
	a.deleted = slices.Delete(a.deleted, 0, 1)
	a.spares.again()
	if len(a.deleted) > 0 {
		a.reclaimOldest()
	}
}

// freeDeleted frees all deleted segments at once, and reports whether any still held space.
func (a *walActor) freeDeleted() (freed bool) {
	for _, segment := range a.deleted {
		if segment.free() {
			freed = true
		}
	}
	return freed
}
