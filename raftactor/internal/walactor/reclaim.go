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

// reclaimStep is not among disk.Points, because no data depends on this sync.
const reclaimStep disk.Point = "reclaim a deleted segment"

// walReclaimed reports that the job has freed the oldest deleted segment.
type walReclaimed struct{}

func (walReclaimed) walMessage() {}

// deletedSegment has no name any more, but still holds disk space. Freeing all of it at once blocks the device, and so
// the WAL's syncs, for about 30 ms. A job therefore shrinks it in steps. The actor may free the rest between two steps.
type deletedSegment struct {
	mu   sync.Mutex
	file disk.File // nil once it is freed
}

// shrink frees one step and reports whether another should follow. It syncs, or a journal would merge the steps.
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

// free frees whatever is left, and reports whether it was the first to do so.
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

// removeSegment deletes a segment's name now, and leaves its blocks to the job if they can wait.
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
