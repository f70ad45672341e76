package disk

import (
	"errors"
	"fmt"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// Sync uses fdatasync: it writes the bytes and a changed length, but not the times, which saves a journal commit when
// the space was preallocated.
func (o *osFile) Sync(point Point) error {
	if err := retryInterrupted(func() error { return unix.Fdatasync(int(o.Fd())) }); err != nil {
		return fmt.Errorf("%w (%s)", o.failed("fdatasync", err), point)
	}
	return nil
}

// Preallocate uses fallocate, and settles for a longer file on file systems that do not have it. It asks for the whole
// range: a file of that length may have holes, as a copy of a data directory has. fallocate takes what there is before
// it finds that it is not enough, and others on the disk would see that for a moment each time it is tried; so the free
// space is looked at first.
func (o *osFile) Preallocate(size int64) error {
	fd := int(o.Fd())
	var have unix.Stat_t
	if err := retryInterrupted(func() error { return unix.Fstat(fd, &have) }); err != nil {
		return o.failed("stat", err)
	}
	missing := size - have.Blocks*statBlockBytes
	if have.Size >= size && missing <= 0 {
		return nil
	}
	if _, writable := probe(fd); missing > writable {
		return fmt.Errorf("reserve %d bytes for %s: %w", missing, o.Name(), unix.ENOSPC)
	}
	err := retryInterrupted(func() error { return unix.Fallocate(fd, 0, 0, size) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		if have.Size >= size {
			return nil
		}
		return o.Truncate(size)
	}
	if err != nil {
		return o.failed("fallocate", err)
	}
	return nil
}

// statBlockBytes is the unit in which stat counts the space of a file, whatever the file system's blocks are.
const statBlockBytes = 512

// probe describes the file system of an open file, and returns how much this process may surely still write to it. That
// is math.MaxInt64 when the file system does not say, as some that are reached over a network do not.
func probe(fd int) (usage Usage, writable int64) {
	var space unix.Statfs_t
	err := retryInterrupted(func() error { return unix.Fstatfs(fd, &space) })
	block := int64(space.Bsize) //nolint:unconvert // of 32 bits on some architectures
	if err != nil || space.Blocks == 0 || block <= 0 ||
		max(space.Blocks, space.Bavail, space.Bfree) > uint64(math.MaxInt64/block) {
		return Usage{}, math.MaxInt64
	}
	free := space.Bavail
	if os.Geteuid() == 0 {
		free = space.Bfree // what is kept for root
	}
	return Usage{AvailableBytes: int64(space.Bavail) * block, TotalBytes: int64(space.Blocks) * block}, int64(free) * block
}

func probeDir(dir string) (usage Usage, writable int64) {
	d, err := os.Open(dir)
	if err != nil {
		return Usage{}, math.MaxInt64
	}
	defer d.Close()
	return probe(int(d.Fd()))
}

// FreeBytes implements the function of that name.
func (osDisk) FreeBytes(dir string) int64 {
	_, writable := probeDir(dir)
	return writable
}

// Usage implements UsageOf.
func (osDisk) Usage(dir string) Usage {
	usage, _ := probeDir(dir)
	return usage
}

// lockedByEtcd looks for the open file description lock that etcd puts on its WAL, which flock does not see.
func (o *osFile) lockedByEtcd() bool {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(o.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// lockAgainstEtcd takes that lock. It may fail on a network file system, which makes the flock such a lock already.
func (o *osFile) lockAgainstEtcd() {
	_ = unix.FcntlFlock(o.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
}
