package largedb

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// evict drops a file that no process has mapped from the page cache. It syncs first, because dirty pages would stay.
func evict(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED), file.Close())
}

// evictMapped drops a file from the page cache although a process has mapped it, as the kernel does when memory is
// short. It needs root and Linux 5.10.
func evictMapped(pid int, path string) error {
	// This writes the dirty pages, which could not be dropped.
	if err := evict(path); err != nil {
		return err
	}
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(mappings)) {
		if !strings.HasSuffix(line, " "+path+"\n") {
			continue
		}
		var start, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err != nil {
			return err
		}
		if err := pageOut(pid, unix.RemoteIovec{Base: start, Len: int(end - start)}); err != nil {
			return fmt.Errorf("take the database's pages from the member, which needs root: %w", err)
		}
		return evict(path)
	}
	return fmt.Errorf("the member has not mapped %s", path)
}

// pageOut reclaims up to 2 GiB of another process's pages.
func pageOut(pid int, pages unix.RemoteIovec) error {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	_, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE,
		uintptr(process), uintptr(unsafe.Pointer(&pages)), 1, unix.MADV_PAGEOUT, 0, 0)
	if errno != 0 {
		err = errno
	}
	return errors.Join(err, unix.Close(process))
}
