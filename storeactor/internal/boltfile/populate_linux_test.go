package boltfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"
)

func testCache() int64 { return 40 << 20 }

// populatedResident maps all that is due, and returns how much of the database the kernel then has mapped.
func populatedResident(t *testing.T, f *File) int64 {
	t.Helper()
	for steps := 0; f.Unpopulated(); steps++ {
		err := f.Populate()
		if errors.Is(err, syscall.EINVAL) {
			t.Skip("needs Linux 5.14")
		}
		if err != nil || steps > 10 {
			t.Fatalf("step %d: %v", steps, err)
		}
	}
	return resident(t, f.generation.db.Info().Data)
}

// resident returns how many bytes of the mapping at an address are mapped.
func resident(t *testing.T, address uintptr) int64 {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	noError(t, err)
	_, mapping, _ := strings.Cut(string(maps), fmt.Sprintf("\n%x-", address))
	_, field, _ := strings.Cut(mapping, "Rss:")
	var kibibytes int64
	_, err = fmt.Sscan(field, &kibibytes)
	noError(t, err)
	return kibibytes << 10
}

func TestPopulate_FollowsTheDatabaseWhileItFits(t *testing.T) {
	f, err := Open(filepath.Join(t.TempDir(), "db"), Options{NoSync: true, AddressBytes: 16 << 20, CacheBytes: testCache})
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	expectMapped := func(when string) {
		t.Helper()
		if mapped := populatedResident(t, f); mapped < f.Sizes().Total-populateStepBytes {
			t.Errorf("%s: %d of %d bytes are mapped", when, mapped, f.Sizes().Total)
		}
	}
	putRecords(t, f.Begin, 8000)
	expectMapped("after it has grown")
	putRecords(t, f.Begin, 8000)
	expectMapped("after it has outgrown its mapping")

	copied, err := f.Copy()
	noError(t, err)
	putRecords(t, copied.Begin, 8000)
	_, err = copied.Become()
	noError(t, err)
	expectMapped("after a defragmentation")

	noError(t, f.Close())
	f, err = Open(f.Path(), f.options)
	noError(t, err)
	if f.Unpopulated() {
		t.Error("opening has left pages to map")
	}
	expectMapped("after a start")

	putRecords(t, f.Begin, 24_000)
	if f.Sizes().Total <= testCache() || f.Unpopulated() {
		t.Errorf("a database of %d bytes is to be mapped: %t", f.Sizes().Total, f.Unpopulated())
	}
}

func TestPopulate_TheCheckMapsWhatItHasRead(t *testing.T) {
	descriptor, err := os.Open(writeDatabase(t, largeSizes(), nil))
	noError(t, err)
	f, err := openDescriptor(descriptor, bbolt.Options{ReadOnly: true})
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	address := f.generation.mappingToPopulate(Options{CacheBytes: testCache})
	if errors.Is(populate(address, 1), syscall.EINVAL) {
		t.Skip("needs Linux 5.14")
	}
	w, err := checkFile(descriptor, nil, checkOptions{mapping: address})
	noError(t, err)
	size := int64(w.meta.pages) * w.meta.pageSize
	if mapped := resident(t, address); mapped < size/2 {
		t.Errorf("%d of %d bytes are mapped", mapped, size)
	}
}

func TestPopulate_AStartDoesNotWaitForFreePages(t *testing.T) {
	path := writeDatabase(t, largeSizes(), func(i int) bool { return i > 100 })
	f, err := Open(path, Options{NoSync: true, CacheBytes: testCache})
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	if mapped := f.generation.populatedBytes(); mapped > 0 || !f.Unpopulated() {
		t.Errorf("the start has mapped %d bytes of %+v", mapped, f.Sizes())
	}
}

func TestPopulate_AFailureIsNoDamage(t *testing.T) {
	f, err := Open(filepath.Join(t.TempDir(), "db"), Options{NoSync: true, CacheBytes: testCache})
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	putRecords(t, f.Begin, 4000)
	noError(t, os.Truncate(f.Path(), populateStepBytes/2))
	if err := f.Populate(); err == nil || f.Damage() != nil || f.OpenViews() > 0 {
		t.Errorf("error %v, damage %v, %d open views", err, f.Damage(), f.OpenViews())
	}
}
