package disk

import (
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"golang.org/x/sys/unix"
)

// Identity implements File. It hashes the file's inode number and birth time, which a copy cannot preserve. If the file
// system has no birth times, it hashes the file handle, which includes the inode's generation number. If there are no
// file handles either, it returns 0. The device number is left out, because it can change at a reboot.
func (o *osFile) Identity() (Identity, error) {
	fd := int(o.Fd())
	const fields = unix.STATX_INO | unix.STATX_BTIME
	var stat unix.Statx_t
	err := retryInterrupted(func() error { return unix.Statx(fd, "", unix.AT_EMPTY_PATH, fields, &stat) })
	if err != nil && !unsupported(err) {
		return 0, o.failed("statx", err)
	}
	if err == nil && stat.Mask&fields == fields && stat.Btime.Sec != 0 {
		return hashIdentity(fmt.Appendf(nil, "%d %d.%d", stat.Ino, stat.Btime.Sec, stat.Btime.Nsec)), nil
	}
	handle, _, err := unix.NameToHandleAt(fd, "", unix.AT_EMPTY_PATH)
	if unsupported(err) {
		return 0, nil
	}
	if err != nil {
		return 0, o.failed("name_to_handle_at", err)
	}
	return hashIdentity(handle.Bytes()), nil
}

// unsupported reports whether err means that the kernel, the file system or a sandbox does not support a system call.
func unsupported(err error) bool {
	refusals := []error{unix.ENOSYS, unix.EOPNOTSUPP, unix.EPERM, unix.EACCES, unix.EINVAL, unix.EOVERFLOW}
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

func hashIdentity(b []byte) Identity {
	hash := fnv.New64a()
	hash.Write(b)
	return Identity(max(hash.Sum64(), 1))
}
