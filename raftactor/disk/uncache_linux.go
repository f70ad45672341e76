package disk

import "golang.org/x/sys/unix"

// Uncache implements the function of that name.
func (o *osFile) Uncache() { _ = unix.Fadvise(int(o.Fd()), 0, 0, unix.FADV_DONTNEED) }
