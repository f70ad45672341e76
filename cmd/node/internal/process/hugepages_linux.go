package process

import (
	"bytes"
	"io/fs"

	"golang.org/x/sys/unix"
)

// avoidHugePages disables transparent huge pages for this process if the kernel uses them by default. A huge page stays
// fully charged to the cgroup after Go has returned a part of it. When memory is short, the kernel evicts the program's
// code pages before it splits such a page. In a container of 256 MiB, that wasted 47 MiB and made requests time out.
func avoidHugePages(root fs.FS) {
	mode, _ := fs.ReadFile(root, "sys/kernel/mm/transparent_hugepage/enabled")
	if bytes.Contains(mode, []byte("[always]")) {
		_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // a sandbox may forbid this call
	}
}
