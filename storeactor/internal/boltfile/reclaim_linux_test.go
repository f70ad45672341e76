package boltfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"troupe/storeactor/internal/dbfile"
)

// largeFile returns a database that is large enough to be freed in steps.
func largeFile(t *testing.T) *File {
	f := openTestFile(t, Options{NoSync: true})
	f.OnReclaim(func() {})
	putRecords(t, f.Begin, 10)
	noError(t, os.Truncate(f.path, 2*reclaimStepBytes+1))
	return f
}

func replaceAndReclaim(t *testing.T, f *File) {
	copied, err := f.Copy()
	noError(t, err)
	_, err = copied.(*replacement).rename()
	noError(t, err)
	reclaimAll(t, f)
}

func reclaimAll(t *testing.T, f *File) {
	for f.reclaimer.runNext(t.Context()) {
	}
}

func TestReclaim_LeavesWhatOthersHold(t *testing.T) {
	type reader func() ([]byte, error)
	for name, hold := range map[string]func(*testing.T, string) reader{
		"hard link": func(t *testing.T, path string) reader {
			noError(t, os.Link(path, path+".link"))
			return func() ([]byte, error) { return os.ReadFile(path + ".link") }
		},
		"descriptor": func(t *testing.T, path string) reader {
			f, err := os.Open(path)
			noError(t, err)
			t.Cleanup(func() { f.Close() })
			return func() ([]byte, error) { return io.ReadAll(f) }
		},
		"mapping": func(t *testing.T, path string) reader {
			f, err := os.Open(path)
			noError(t, err)
			defer f.Close()
			data, err := unix.Mmap(int(f.Fd()), 0, 2*reclaimStepBytes+1, unix.PROT_READ, unix.MAP_SHARED)
			noError(t, err)
			t.Cleanup(func() { _ = unix.Munmap(data) })
			return func() ([]byte, error) { return data, nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := largeFile(t)
			want, err := os.ReadFile(f.path)
			noError(t, err)
			read := hold(t, f.path)
			replaceAndReclaim(t, f)
			if got, err := read(); err != nil || !bytes.Equal(got, want) {
				t.Errorf("the old database has changed: %d of %d bytes, %v", len(got), len(want), err)
			}
		})
	}
}

// skipWithoutReclaim asks the kernel itself, so that a fault in the reclaimer cannot cause a skip.
func skipWithoutReclaim(t *testing.T) {
	t.Helper()
	probe, err := os.CreateTemp(t.TempDir(), "probe")
	noError(t, err)
	defer probe.Close()
	var fs unix.Statfs_t
	noError(t, unix.Fstatfs(int(probe.Fd()), &fs))
	_, err = unix.FcntlInt(probe.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	known := fs.Type == unix.EXT4_SUPER_MAGIC || fs.Type == unix.XFS_SUPER_MAGIC
	if err != nil || !known || fs.Bavail*uint64(fs.Bsize) < 1<<30+dbfile.HeadroomBytes {
		t.Skip("this file system is almost full or cannot tell who uses a file")
	}
}

func TestReclaim_ShrinksUnusedFiles(t *testing.T) {
	skipWithoutReclaim(t)
	f := largeFile(t)
	temporary, err := f.Scratch()
	noError(t, err)
	check := func(name string, file *os.File, release func()) {
		noError(t, file.Truncate(2*reclaimStepBytes+1))
		// O_PATH observes the inode without opening the file.
		observer, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", file.Fd()), unix.O_PATH, 0)
		noError(t, err)
		defer observer.Close()
		release()
		reclaimAll(t, f)
		info, err := observer.Stat()
		noError(t, err)
		if info.Size() != 0 {
			t.Errorf("%s: %d bytes were left to the last close", name, info.Size())
		}
	}
	check("scratch", temporary.(*scratch).file, func() { noError(t, temporary.Close()) })
	copied, err := f.Copy()
	noError(t, err)
	check("discarded copy", copied.(*replacement).generation.file, func() { noError(t, copied.Discard()) })
	check("replaced database", f.generation.file, func() { replaceAndReclaim(t, f) })
}

func TestReclaim_DoesNotHoldScarceSpace(t *testing.T) {
	f := openTestFile(t, Options{NoSync: true})
	f.OnReclaim(func() {})
	temporary, err := f.Scratch()
	noError(t, err)
	file := temporary.(*scratch).file
	defer file.Close()
	var fs unix.Statfs_t
	noError(t, unix.Fstatfs(int(file.Fd()), &fs))
	size := int64(fs.Blocks * uint64(fs.Bsize))
	if err := file.Truncate(size); err != nil {
		t.Skipf("no sparse file can be as large as this file system: %v", err)
	}

	f.reclaimer.shrink(t.Context(), file, size)
	info, err := file.Stat()
	noError(t, err)
	if info.Size() != size {
		t.Errorf("%d bytes were freed in steps", size-info.Size())
	}

	noError(t, temporary.Close())
	f.reclaimer.mu.Lock()
	defer f.reclaimer.mu.Unlock()
	if f.reclaimer.files != 0 {
		t.Error("Close returned before the space was free")
	}
}

func TestReclaim_NeedsNoOwner(t *testing.T) {
	for name, c := range map[string]struct {
		due  func()
		open bool // until Close
	}{"no owner": {nil, false}, "an owner that has ended": {func() {}, true}} {
		f := largeFile(t)
		f.OnReclaim(c.due)
		old := f.generation.file
		isOpen := func() bool { _, err := old.Stat(); return err == nil }
		copied, err := f.Copy()
		noError(t, err)
		_, err = copied.(*replacement).rename()
		noError(t, err)
		if isOpen() != c.open {
			t.Errorf("%s: the replaced database is open: %v", name, isOpen())
		}
		if noError(t, f.Close()); isOpen() {
			t.Errorf("%s: Close left the replaced database open", name)
		}
	}
}
