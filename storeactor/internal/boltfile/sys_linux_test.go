package boltfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// lockedBytes is how much memory this process has locked, or 0 if the kernel does not say.
func lockedBytes(t *testing.T) (n int64) {
	status, err := os.ReadFile("/proc/self/status")
	noError(t, err)
	_, rest, _ := strings.Cut(string(status), "VmLck:")
	_, _ = fmt.Sscan(rest, &n)
	return n << 10
}

func TestFile_StaysLockedInMemoryAfterDefragmentation(t *testing.T) {
	probe := make([]byte, 4<<20)
	err := syscall.Mlock(probe)
	shown := lockedBytes(t)
	if _ = syscall.Munlock(probe); err != nil || shown == 0 {
		t.Skipf("locked memory is not available or not reported: %v", err)
	}
	f, err := Open(filepath.Join(t.TempDir(), "db"), Options{Locked: true, AddressBytes: 64 << 10})
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	copied, err := f.Copy()
	noError(t, err)
	putRecords(t, copied.Begin, 600)
	_, err = copied.(*replacement).rename()
	noError(t, err)
	if locked, size := lockedBytes(t), f.Sizes().Total; locked < size {
		t.Errorf("%d of %d bytes are locked", locked, size)
	}
}

func TestOpen_NeedsNoSpaceForTheFreelist(t *testing.T) {
	path := writeDatabase(t, largeSizes(), nil)
	opens := 0
	full := func(path string, flags int, mode os.FileMode) (*os.File, error) {
		if opens++; opens == 1 {
			path = "/dev/full"
		}
		return os.OpenFile(path, flags, mode)
	}
	f, err := Open(path, Options{NoSync: true, OpenFile: full, NewLoader: newTestLoader})
	noError(t, err)
	defer func() { noError(t, f.Close()) }()
	if opens != 2 || metaOf(t, path).freelist != boltNoFreelist {
		t.Errorf("%d opens, or the freelist was stored", opens)
	}
	f.TakeLoader().(*testLoader).mustEqual(t, f)
}
