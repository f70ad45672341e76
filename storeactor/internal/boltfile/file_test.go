package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openTestFile opens a bbolt file in a directory of its own, with a small address space that all but one test stay
// below.
func openTestFile(t testing.TB, options Options) *File {
	t.Helper()
	if options.AddressBytes == 0 {
		options.AddressBytes = 64 << 20
	}
	f, err := Open(filepath.Join(t.TempDir(), "db"), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

// putRecords commits n records of 1,000 bytes to the key bucket. They are not valid revisions.
func putRecords(t *testing.T, begin func() (dbfile.FileWrite, error), n int) {
	t.Helper()
	w, err := begin()
	noError(t, err)
	for i := range n {
		noError(t, w.Put(proto.BucketKey, fmt.Appendf(nil, "%08d", i), make([]byte, 1000)))
	}
	_, err = w.Commit()
	noError(t, err)
}

// TestFile_SecondProcessIsRefusedAtOnce: the lock is answered, not waited for.
func TestFile_SecondProcessIsRefusedAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	f, err := Open(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path, Options{}); !errors.Is(err, dbfile.ErrLocked) {
		t.Fatalf("second open: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	f, err = Open(path, Options{})
	if err != nil {
		t.Fatalf("open after close: %v", err)
	}
	_ = f.Close()
}

// TestFile_DamageIsAnErrorNotACrash cuts and overwrites a file in every way that a header can show.
func TestFile_DamageIsAnErrorNotACrash(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	f, err := Open(path, Options{AddressBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	w, err := f.Begin()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if err := w.Put(proto.BucketKey, fmt.Appendf(nil, "key%03d", i), make([]byte, 5000)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := w.Commit(); err != nil {
		t.Fatal(err)
	}
	total := f.Sizes().Total
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	page := int64(os.Getpagesize())
	cases := map[string][]byte{
		"one byte":            whole[:1],
		"less than a page":    whole[:1000],
		"header only":         whole[:2*page],
		"one page missing":    whole[:total-page],
		"one byte missing":    whole[:total-1],
		"no database at all":  bytes.Repeat([]byte("garbage "), 4096),
		"both headers zeroed": append(make([]byte, 2*page), whole[2*page:]...),
	}
	for name, content := range cases {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "db")
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			f, err := Open(path, Options{AddressBytes: 1 << 20})
			if err == nil {
				_ = f.Close()
			}
			if !errors.Is(err, dbfile.ErrDamaged) {
				t.Fatalf("opened with %v", err)
			}
		})
	}
}

// TestFile_GrowsBeyondItsAddressSpace: NeedsRemap says so before a commit would wait for the readers, and the
// commit goes through although somebody holds a view all the time and others open new ones, as store and its readers
// do.
func TestFile_GrowsBeyondItsAddressSpace(t *testing.T) {
	f := openTestFile(t, Options{AddressBytes: 32 << 20, NoSync: true})
	stop := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() { holdViews(t, f, stop) })
	remaps := 0
	for i := range 40 {
		value := make([]byte, 2<<20)
		if f.NeedsRemap(int64(len(value))) {
			f.PrepareRemap()
			remaps++
		}
		w, err := f.Begin()
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Put(proto.BucketKey, fmt.Appendf(nil, "key%03d", i), value); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	reader.Wait()
	if remaps == 0 || remaps == 40 {
		t.Fatalf("mapped again %d times", remaps)
	}
}

// holdViews keeps a view until it is cut off, and takes the next one at once.
func holdViews(t *testing.T, f dbfile.File, stop chan struct{}) {
	for {
		view, err := f.View()
		if err != nil {
			t.Error(err)
			return
		}
		for err == nil {
			select {
			case <-stop:
				view.Release()
				return
			default:
				_, _, err = view.Append(nil, proto.BucketKey, []byte("key001"))
			}
		}
		view.Release()
	}
}

// TestDescribeWriteError_OnlyWhatChangedNothingIsTriedAgain: a sync that fails is fatal, whatever it says.
func TestDescribeWriteError_OnlyWhatChangedNothingIsTriedAgain(t *testing.T) {
	at := func(op string, err error) error { return &os.PathError{Op: op, Path: "db", Err: err} }
	asText := func(what string, err error) error { return errors.New(what + ": " + err.Error()) }
	for name, c := range map[string]struct {
		err  error
		full bool
	}{
		"write":          {at("write", syscall.ENOSPC), true},
		"quota":          {at("write", syscall.EDQUOT), true},
		"wrapped":        {fmt.Errorf("commit: %w", at("truncate", syscall.ENOSPC)), true},
		"longer file":    {asText("file resize error", at("truncate", syscall.ENOSPC)), true},
		"sync":           {at("sync", syscall.ENOSPC), false},
		"fdatasync":      {syscall.ENOSPC, false},
		"sync as text":   {asText("file sync error", at("sync", syscall.ENOSPC)), false},
		"broken disk":    {at("write", syscall.EIO), false},
		"nothing at all": {nil, false},
	} {
		got := describeWriteError(c.err)
		if errors.Is(got, dbfile.ErrDiskFull) != c.full || (got == nil) != (c.err == nil) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestAddressBytes_FourFilesWithoutAQuotaLeaveHalfOf39Bits(t *testing.T) {
	if got := addressBytes(filepath.Join(t.TempDir(), "db"), Options{QuotaBytes: -1}); 4*got > 1<<38 {
		t.Errorf("a file reserves %d GiB", got>>30)
	}
}
