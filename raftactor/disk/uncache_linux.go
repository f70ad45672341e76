package disk

import "golang.org/x/sys/unix"

// Uncache advises the kernel to drop the file's pages from the page cache.
func (o *osFile) Uncache() { _ = unix.Fadvise(int(o.Fd()), 0, 0, unix.FADV_DONTNEED) }
