package process

import (
	"bytes"
	"io/fs"

	"golang.org/x/sys/unix"
)

// avoidHugePages keeps the kernel from giving this process huge pages unasked. A huge page of which Go has returned a
// part stays charged to the cgroup, and the kernel drops the program's code before it splits that page. In 256 MiB,
// 47 MiB were lost that way, and requests timed out.
func avoidHugePages(root fs.FS) {
	mode, _ := fs.ReadFile(root, "sys/kernel/mm/transparent_hugepage/enabled")
	if bytes.Contains(mode, []byte("[always]")) {
		_ = unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // a sandbox may forbid it
	}
}
