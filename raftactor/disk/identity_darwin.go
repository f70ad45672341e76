package disk

import "golang.org/x/sys/unix"

// Identity implements File. It returns the inode number, which APFS never reuses.
func (o *osFile) Identity() (Identity, error) {
	var stat unix.Stat_t
	if err := retryInterrupted(func() error { return unix.Fstat(int(o.Fd()), &stat) }); err != nil {
		return 0, o.failed("stat", err)
	}
	return Identity(stat.Ino), nil
}
