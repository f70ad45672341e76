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

func TestPopulate_MapsAtTheStartWhatFits(t *testing.T) {
	f, err := Open(filepath.Join(t.TempDir(), "db"), Options{NoSync: true, CacheBytes: testCache})
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	if errors.Is(populate(f.generation.db.Info().Data, 1), syscall.EINVAL) {
		t.Skip("needs Linux 5.14")
	}
	expectMapped := func(when string, want bool) {
		t.Helper()
		if mapped := resident(t, f.generation.db.Info().Data); mapped > f.Sizes().Total/2 != want {
			t.Errorf("%s: %d of %d bytes are mapped", when, mapped, f.Sizes().Total)
		}
	}
	putRecords(t, f.Begin, 16_000)
	expectMapped("after it has grown", false)
	f.options.CacheBytes = func() int64 { return f.Sizes().Total - 1 }
	f.populateChecked()
	expectMapped("if it does not fit", false)
	f.options.CacheBytes = testCache
	f.populateChecked()
	expectMapped("if it fits", true)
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
	if mapped := resident(t, f.generation.db.Info().Data); mapped > f.Sizes().Total/2 {
		t.Errorf("the start has mapped %d bytes of %+v", mapped, f.Sizes())
	}
}

func TestPopulate_AFailureIsNoDamage(t *testing.T) {
	f, err := Open(filepath.Join(t.TempDir(), "db"), Options{NoSync: true, CacheBytes: testCache})
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	putRecords(t, f.Begin, 4000)
	noError(t, os.Truncate(f.Path(), populateStepBytes/2))
	f.populateChecked()
	noError(t, f.Damage())
}
