package boltfile

import (
	"os"
	"sync"
	"time"
)

const (
	// reclaimStepBytes is how much disk space is freed at a time: a few milliseconds of the disk.
	reclaimStepBytes = 4 << 20
	// reclaimFilesMax bounds the files that hold disk space while they shrink. Further ones are freed at once.
	reclaimFilesMax = 4
	// reclaimReserveBytes is the free space needed for a few WAL segments.
	reclaimReserveBytes = 256 << 20
)

// reclaimer frees unlinked files gradually. The last close of a large file frees, and may discard, all its blocks in
// one go, and the WAL's syncs wait behind that. The zero value is ready to use.
type reclaimer struct {
	mu      sync.Mutex
	files   int
	stopped bool
	running sync.WaitGroup
}

// release calls closeFile, which must close and unmap f. If that would free a lot of space, a second descriptor keeps
// the file alive while it shrinks in the background. A file that anybody else links to or has open is left intact.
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
func lowOnSpace(f *os.File, size int64) bool { return availableBytes(f) < size+reclaimReserveBytes }

func (r *reclaimer) start(f *os.File, size int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped || r.files == reclaimFilesMax {
		return false
	}
	r.files++
	r.running.Go(func() {
		r.shrink(f, size)
		f.Close() // frees whatever is left
		r.mu.Lock()
		defer r.mu.Unlock()
		r.files--
	})
	return true
}

// shrink truncates a file in steps, using the disk a quarter of the time. Each step is synced, or a journal would
// merge them into one commit.
func (r *reclaimer) shrink(f *os.File, size int64) {
	for size > 0 && !r.isStopped() && !lowOnSpace(f, size) {
		size = max(0, size-reclaimStepBytes)
		start := time.Now()
		if f.Truncate(size) != nil || f.Sync() != nil {
			return
		}
		time.Sleep(min(3*time.Since(start), 100*time.Millisecond))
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
	r.running.Wait()
}
