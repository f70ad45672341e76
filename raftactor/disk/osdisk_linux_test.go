package disk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// skipWithoutFallocate asks the kernel itself, so that a fault in Preallocate cannot cause a skip.
func skipWithoutFallocate(t *testing.T) {
	t.Helper()
	const size = 1 << 20
	f, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var stat unix.Stat_t
	err = errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, size), unix.Fstat(int(f.Fd()), &stat))
	if err != nil || stat.Blocks*statBlockBytes < size {
		t.Skipf("the file system reserves nothing: %d blocks, %v", stat.Blocks, err)
	}
}

// A file of the right length may have holes, as a copy of a data directory has: they are filled, and nothing else
// changes.
func TestOSFile_PreallocateFillsHoles(t *testing.T) {
	const size = 1 << 20
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, []byte("kept"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(name, size); err != nil {
		t.Fatal(err)
	}
	f, err := OS().Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if err := f.Preallocate(size); err != nil {
		t.Fatal(err)
	}
	var stat unix.Stat_t
	if err := unix.Stat(name, &stat); err != nil {
		t.Fatal(err)
	}
	if stat.Size != size || stat.Blocks*statBlockBytes < size {
		skipWithoutFallocate(t)
		t.Errorf("the holes were not filled: %d bytes, %d blocks", stat.Size, stat.Blocks)
	}
	content, err := os.ReadFile(name)
	if err != nil || !bytes.HasPrefix(content, []byte("kept\x00")) || len(content) != size {
		t.Errorf("%d bytes, %v", len(content), err)
	}
}

// More than there is is refused with an error that says so, and nothing is taken on the way.
func TestOSFile_PreallocateSaysWhenTheDiskIsFull(t *testing.T) {
	f, err := OS().Create(filepath.Join(t.TempDir(), "f"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	const pebibyte = 1 << 50
	var fs unix.Statfs_t
	err = unix.Statfs(t.TempDir(), &fs)
	if err != nil || fs.Blocks == 0 || float64(fs.Bfree)*float64(fs.Bsize) >= pebibyte {
		t.Skipf("the file system does not say how much it has: %v", err)
	}
	err = f.Preallocate(pebibyte)
	if size, _ := f.Size(); !Full(err) || size > 0 {
		t.Errorf("got %v, and the file has %d bytes", err, size)
	}
}

func TestLock_ExcludesEtcdsKindOfLock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "segment")
	ours, err := OS().Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ours.Close() }()
	theirs, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	etcd := func(kind int16) error {
		return unix.FcntlFlock(theirs.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})
	}
	if err := etcd(unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	if err := ours.Lock(); !errors.Is(err, ErrLocked) {
		t.Errorf("while etcd holds the file: %v", err)
	}
	if err := errors.Join(etcd(unix.F_UNLCK), ours.Lock()); err != nil {
		t.Fatal(err)
	}
	if err := etcd(unix.F_WRLCK); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("etcd's lock while troupe holds the file: %v", err)
	}
}

func TestUsageOf_DescribesTheFileSystem(t *testing.T) {
	dir := t.TempDir()
	if u := OS().Usage(dir); u.AvailableBytes <= 0 || u.TotalBytes < u.AvailableBytes {
		t.Errorf("got %+v", u)
	}
	if u := OS().Usage(filepath.Join(dir, "missing")); u != (Usage{}) {
		t.Errorf("for a missing directory: %+v", u)
	}
}
