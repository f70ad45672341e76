package backend

import (
	"errors"
	"fmt"
	"io"
	"time"

	"troupe/storeactor/internal/dbfile"
)

// snapshotJob tracks a snapshot that holds a read transaction, and copies the snapshot to a temporary file if that is
// worth the cost. A snapshot that is not streamed (see SnapshotFile.Streamed) is always copied.
//
// While the transaction is open, bbolt reuses no page that a commit frees, so the database grows, as etcd's does. A
// copy ends the transaction, but needs as much disk space as the database at once. Under a light write load, the copy
// would cost far more space than it saves.
type snapshotJob struct {
	request  *SnapshotFile
	snapshot *Snapshot
	image    io.Reader // fails once the snapshot is closed
	opened   time.Time
	// pinned is how much the transaction has made the database grow.
	pinned int64
	// replaced means that the transaction reads a database file that has been replaced, and that therefore does not
	// grow.
	replaced bool
}

// measure updates j.pinned. The database's growth counts only up to the size of the freed pages that wait for a
// reader, because any further growth is new data.
func (j *snapshotJob) measure(sizes dbfile.FileSizes) {
	j.pinned = min(sizes.Pending, sizes.Total-j.snapshot.size)
	if j.replaced {
		j.pinned = 0
	}
	if j.replaced || j.pinned >= snapshotPinnedMin {
		j.snapshot.holdsSpace.Store(true)
	}
}

// due reports whether the snapshot should be copied now. belowQuota is how much the database may still grow before it
// reaches the quota.
func (j *snapshotJob) due(now time.Time, belowQuota int64) bool {
	if !j.request.Streamed {
		return true
	}
	size := float64(j.snapshot.size)
	read := min(float64(j.snapshot.read.Load()), size)
	if j.pinned < snapshotPinnedMin || read > (now.Sub(j.opened)-snapshotGrace).Seconds()*snapshotRateMin {
		return false
	}
	// The snapshot's read transaction has made the database grow by j.pinned bytes. Copying the snapshot is cheaper if
	// that growth is already as large as a copy, and if at the same rates the database would grow by the size of a copy
	// again while the rest of the snapshot is read.
	cheaper := j.pinned >= j.snapshot.size && float64(j.pinned)*(size-read) >= size*read
	return cheaper || j.pinned >= belowQuota
}

// fits reports whether the disk still has enough space for writes after the snapshot's temporary copy has grown by the
// given bytes. It is always true if request.Streamed is false, because such a snapshot is delivered only after it has
// been copied.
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

// write copies the snapshot's image to the temporary file. It syncs and pauses between batches, so that the WAL gets
// its share of the disk.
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

// finish delivers the copied snapshot, or the error, to a caller that waits for the copy. With request.Streamed, the
// snapshot was delivered before any copy, so an error makes its reads fail instead.
func (j *snapshotJob) finish(err error) {
	switch {
	case err != nil && j.request.Streamed:
		_ = j.snapshot.fail(fmt.Errorf("snapshot: %w", err)) // the snapshot has no temporary file to close
	case err != nil:
		j.request.Abort(errors.Join(fmt.Errorf("snapshot: %w", err), j.snapshot.Close()))
	case !j.request.Streamed:
		j.request.deliver(j.snapshot)
	}
}
