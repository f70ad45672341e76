package backend

import (
	"errors"
	"fmt"
	"io"
	"time"

	"troupe/storeactor/internal/dbfile"
)

// snapshotJob watches a snapshot that holds a read transaction, and moves it to a temporary file if that pays.
//
// While the transaction is open, no page that a commit frees is reused, so the database grows, as etcd's does. A copy
// ends that, but takes the database's size at once. Under light writes it would cost far more than it saves.
type snapshotJob struct {
	request  *SnapshotFile
	snapshot *Snapshot
	image    io.Reader // fails once the snapshot is closed
	opened   time.Time
	// pinned is how much the transaction has made the database grow.
	pinned int64
	// replaced says that the transaction reads a database that has been replaced, and so no longer grows.
	replaced bool
}

// measure updates pinned. Growth counts only as far as freed pages wait for a reader: the rest is new data.
func (j *snapshotJob) measure(sizes dbfile.FileSizes) {
	j.pinned = min(sizes.Pending, sizes.Total-j.snapshot.size)
	if j.replaced {
		j.pinned = 0
	}
	if j.replaced || j.pinned >= snapshotPinnedMin {
		j.snapshot.holdsSpace.Store(true)
	}
}

// due reports whether the copy should be made. belowQuota is how much the database may still grow.
func (j *snapshotJob) due(now time.Time, belowQuota int64) bool {
	if !j.request.Streamed {
		return true
	}
	size := float64(j.snapshot.size)
	read := min(float64(j.snapshot.read.Load()), size)
	if j.pinned < snapshotPinnedMin || read > (now.Sub(j.opened)-snapshotGrace).Seconds()*snapshotRateMin {
		return false
	}
	// The transaction has cost as much as a copy, and at the same rates the unread part will cost that again.
	cheaper := j.pinned >= j.snapshot.size && float64(j.pinned)*(size-read) >= size*read
	return cheaper || j.pinned >= belowQuota
}

// fits reports whether so many more bytes of the copy leave enough space for writes. Only a streamed snapshot can do
// without its copy.
func (j *snapshotJob) fits(file dbfile.File, bytes int64) bool {
	return !j.request.Streamed || dbfile.DiskOf(file).DiskFree()-bytes >= dbfile.HeadroomBytes
}

func (j *snapshotJob) copy(file dbfile.File, pace func() error) error {
	scratch, err := file.Scratch()
	if err != nil {
		return err
	}
	if err := j.write(file, scratch, pace); err != nil {
		return errors.Join(err, scratch.Close())
	}
	return j.snapshot.switchTo(scratch)
}

// write syncs and pauses between batches, so that the WAL gets its turn at the disk.
func (j *snapshotJob) write(file dbfile.File, to dbfile.Scratch, pace func() error) error {
	for left := j.snapshot.size; !j.request.abandoned(); {
		if !j.fits(file, left) {
			return dbfile.ErrDiskFull
		}
		n, err := io.CopyN(to, j.image, min(left, snapshotBatchBytes))
		left -= n
		if err != nil || left == 0 {
			return err
		}
		if err := to.Flush(); err != nil {
			return err
		}
		if err := pace(); err != nil {
			return err
		}
	}
	return errSnapshotAbandoned
}

// finish answers the caller who waits for the copy, or ends a streamed snapshot with the error.
func (j *snapshotJob) finish(err error) {
	switch {
	case err != nil && j.request.Streamed:
		_ = j.snapshot.fail(fmt.Errorf("snapshot: %w", err)) // it has no file to close
	case err != nil:
		j.request.Abort(errors.Join(fmt.Errorf("snapshot: %w", err), j.snapshot.Close()))
	case !j.request.Streamed:
		j.request.deliver(j.snapshot)
	}
}
