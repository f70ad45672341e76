package boltfile

import (
	"context"
	"fmt"
	"math"
	"os"
	"sync"
	"time"

	"troupe/actors"
	"troupe/storeactor/internal/dbfile"
)

const (
	// reclaimStepBytes is how much disk space is freed in one step, which occupies the disk for a few milliseconds.
	reclaimStepBytes = 4 << 20
	// reclaimFilesMax bounds the number of unlinked files that are shrinking or waiting to. The space of any further
	// file is freed at once.
	reclaimFilesMax = 4
)

// reclaimer frees the disk space of unlinked files gradually. The last close of a large file frees, and may discard,
// all its blocks at once, and the WAL's syncs would have to wait for that. The reclaimer only queues tasks. The owner
// of the File runs them (see dbfile.Disk). The zero value is ready to use.
type reclaimer struct {
	mu      sync.Mutex
	due     func() // tells the owner that a task is queued; nil without an owner
	waiting []func(context.Context)
	files   int // files that are shrinking or waiting to
	stopped bool
	// unfinished counts the tasks that wait or run.
	unfinished sync.WaitGroup
}

// OnReclaim implements dbfile.Disk.
func (f *File) OnReclaim(due func()) {
	r := &f.reclaimer
	r.mu.Lock()
	defer r.mu.Unlock()
	r.due = due
	if due == nil {
		return
	}
	for range r.waiting { // tasks that an earlier owner has left
		due()
	}
}

// Reclaim implements dbfile.Disk.
func (f *File) Reclaim(ctx context.Context) { f.reclaimer.runNext(ctx) }

// queue adds a task for the File's owner to run. It returns false if there is no owner, or after stop. The caller
// holds r.mu.
func (r *reclaimer) queue(task func(context.Context)) bool {
	if r.stopped || r.due == nil {
		return false
	}
	r.unfinished.Add(1)
	r.waiting = append(r.waiting, task)
	r.due()
	return true
}

// runNext runs the oldest task, and reports whether there was one.
func (r *reclaimer) runNext(ctx context.Context) bool {
	r.mu.Lock()
	if len(r.waiting) == 0 {
		r.mu.Unlock()
		return false
	}
	task := r.waiting[0]
	r.waiting[0], r.waiting = nil, r.waiting[1:]
	r.mu.Unlock()
	defer r.unfinished.Done()
	task(ctx)
	return true
}

// releaseLater queues a task that calls release. If the task cannot be queued, it calls closeFile at once.
func (r *reclaimer) releaseLater(f *os.File, closeFile func() error) {
	r.mu.Lock()
	queued := r.queue(func(context.Context) { _ = r.release(f, closeFile) })
	r.mu.Unlock()
	if !queued {
		_ = closeFile()
	}
}

// release calls closeFile, which must close and unmap f. If that would free a lot of disk space at once, a second
// descriptor keeps the file alive until a background task has truncated it in steps. A file that still has a link, or
// that anybody else has open, is not truncated. The space is freed at once if the disk is low on space, or if the task
// cannot be queued.
func (r *reclaimer) release(f *os.File, closeFile func() error) error {
	info, err := f.Stat()
	if err != nil || info.Size() <= reclaimStepBytes || lowOnSpace(f, info.Size()) {
		return closeFile()
	}
	kept, err := reopen(f)
	if err != nil {
		return closeFile()
	}
	if err = closeFile(); err != nil || !isLastReference(kept) || !r.start(kept, info.Size()) {
		kept.Close()
	}
	return err
}

// lowOnSpace reports whether the WAL or the next copy of the database may need the size bytes that f holds.
func lowOnSpace(f *os.File, size int64) bool {
	free := freeBytes(descriptorPath(f), false)
	return free == math.MaxInt64 || free < size+dbfile.HeadroomBytes // unknown counts as low
}

// descriptorPath names an open file on Linux, even if it is unlinked.
func descriptorPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

func (r *reclaimer) start(f *os.File, size int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.files == reclaimFilesMax {
		return false
	}
	queued := r.queue(func(ctx context.Context) {
		r.shrink(ctx, f, size)
		f.Close() // frees whatever is left
		r.mu.Lock()
		defer r.mu.Unlock()
		r.files--
	})
	if queued {
		r.files++
	}
	return queued
}

// shrink truncates a file in steps, and pauses so that it uses the disk about a quarter of the time, but pauses for at
// most 100 ms. Each step is synced, because the file system's journal would otherwise merge the steps into one commit.
// shrink ends early if ctx ends, the reclaimer stops, a step fails, or the disk is low on space.
func (r *reclaimer) shrink(ctx context.Context, f *os.File, size int64) {
	for size > 0 && ctx.Err() == nil && !r.isStopped() && !lowOnSpace(f, size) {
		size = max(0, size-reclaimStepBytes)
		start := time.Now()
		if f.Truncate(size) != nil || f.Sync() != nil {
			return
		}
		actors.Progress(ctx)
		if actors.Pause(ctx, min(3*time.Since(start), 100*time.Millisecond)) != nil {
			return
		}
	}
}

func (r *reclaimer) isStopped() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopped
}

// stop frees the remaining space at once.
func (r *reclaimer) stop() {
	r.mu.Lock()
	r.stopped = true
	r.mu.Unlock()
	for r.runNext(context.Background()) {
	}
	r.unfinished.Wait()
}
