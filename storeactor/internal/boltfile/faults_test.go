package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// failingReader fails the read with the given number, and every repetition of it up to attempts.
type failingReader struct {
	from             io.ReaderAt
	number, attempts int

	mu     sync.Mutex
	reads  int
	offset int64
	failed int
}

func (r *failingReader) ReadAt(b []byte, offset int64) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads++
	if r.reads == r.number || r.reads > r.number && offset == r.offset && r.failed < r.attempts {
		r.offset = offset
		r.failed++
		return 0, &os.PathError{Op: "read", Path: "db", Err: syscall.ENODATA}
	}
	return r.from.ReadAt(b, offset)
}

func TestCheck_NoFailedReadCountsAsAResponse(t *testing.T) {
	f := openTestFile(t, smallFile)
	churn(t, f, 0)
	churn(t, f, 1)
	path := fileWith(t, bytesOf(t, f))
	foreignCommit(t, path, foreignPut)
	foreign, err := os.ReadFile(path)
	noError(t, err)
	for _, content := range [][]byte{bytesOf(t, f), foreign} {
		newest, _, err := newestBoltMeta(bytes.NewReader(content), int64(len(content)))
		noError(t, err)
		for _, attempts := range []int{1, readAttempts} {
			for number := 1; ; number++ {
				r := &failingReader{from: bytes.NewReader(content), number: number, attempts: attempts}
				w, err := walkOf(r, int64(len(content)), nil)
				if err == nil {
					err = w.checkAll()
				}
				if r.failed == 0 {
					break
				}
				finding, _ := proto.FindingOf(dbfile.WithFinding(path, err))
				passed := err == nil && w.meta.transaction == newest.transaction
				unknown := finding.Kind == proto.FileUnreadable && finding.Place != "" && !errors.Is(err, dbfile.ErrDamaged)
				if attempts == 1 && !passed || attempts > 1 && !unknown {
					t.Errorf("read %d fails %d times: %v, %+v", number, attempts, err, finding)
				}
			}
		}
	}
}

func buggyCallback(key, _ []byte) bool { return key[len(key)] == 0 }

func TestScan_APanicOfTheCallbackStaysAPanic(t *testing.T) {
	f := openTestFile(t, smallFile)
	churn(t, f, 0)
	v, err := f.View()
	noError(t, err)
	defer v.Release()
	defer func() {
		reason := recover()
		if stack := string(debug.Stack()); reason == nil || !strings.Contains(stack, "buggyCallback") || f.Damage() != nil {
			t.Errorf("panic: %v; damage: %v; stack:\n%s", reason, f.Damage(), stack)
		}
	}()
	t.Errorf("returned %v", v.Scan(proto.BucketKey, nil, nil, buggyCallback))
}

func TestExplainFault_InsideTheFileIsAFailedRead(t *testing.T) {
	g := openTestFile(t, smallFile).generation
	stat, err := g.file.Stat()
	noError(t, err)
	first := g.mapping.Load()
	end := first + uintptr(stat.Size())
	for address, want := range map[uintptr]error{
		first - 1: dbfile.ErrDamaged, first: dbfile.ErrUnreadable, end - 1: dbfile.ErrUnreadable, end: dbfile.ErrDamaged,
	} {
		if err := g.explainFault(address); !errors.Is(err, want) {
			t.Errorf("offset %d: %v", int64(address-first), err)
		}
	}
}

func TestPrefetch_IgnoresABranchThatPointsBeyondItsEnd(t *testing.T) {
	f, _ := markedFile(t)
	v, err := f.openView()
	noError(t, err)
	defer v.Release()
	root := int64(v.buckets[keyBucket].Root()) * f.generation.pageSize
	_, err = f.generation.file.WriteAt(bytes.Repeat([]byte{0x7f}, 20*boltElementSize), root+boltPageHeader)
	noError(t, err)
	v.Prefetch(proto.BucketKey, [][]byte{revisionKey(1)}, true)
	noError(t, f.Damage())
}

// unreadableFile opens a file whose reads fail with EIO: nothing is mapped at the lowest addresses of a process.
func unreadableFile(t *testing.T) *os.File {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc/self/mem")
	}
	f, err := os.Open("/proc/self/mem")
	noError(t, err)
	return f
}

// scrubbedFile returns a database of several ranges, and the number of direct opens, which fail while *failing is.
func scrubbedFile(t *testing.T, failing *bool) (f *File, attempts *int) {
	t.Helper()
	attempts = new(int)
	options := Options{NoSync: true, OpenFile: func(path string, flags int, mode os.FileMode) (*os.File, error) {
		if flags&os.O_RDWR != 0 {
			return os.OpenFile(path, flags, mode)
		}
		if *attempts++; *failing {
			return unreadableFile(t), nil
		}
		return os.Open(path)
	}}
	noError(t, unreadableFile(t).Close())
	f = openTestFile(t, options)
	for round := range 60 * pageScale {
		churn(t, f, round)
	}
	return f, attempts
}

func TestScrub_LooksAgainAndGoesOnAfterABadRange(t *testing.T) {
	failing := false
	f, attempts := scrubbedFile(t, &failing)
	noError(t, f.Scrub(noPause))
	ranges := *attempts

	failing = true
	noError(t, f.Scrub(func(least time.Duration) error {
		failing = least == 0 // each range fails once
		return nil
	}))

	failing = true
	err := f.Scrub(noPause)
	finding, _ := proto.FindingOf(err)
	if ranges < 2 || finding.Kind != proto.DiskCopyDamaged || finding.Place == "" || f.Damage() != nil ||
		!strings.Contains(finding.Reason, fmt.Sprintf(": %d of its ranges", ranges)) {
		t.Errorf("%d ranges: %+v; damage: %v", ranges, finding, f.Damage())
	}
}

func TestScrub_HaltsOnlyIfTheCacheStaysUnreadableToo(t *testing.T) {
	f, _ := scrubbedFile(t, new(bool))
	sound, failing := f.generation.file, unreadableFile(t)
	defer failing.Close()
	f.generation.file = failing
	noError(t, f.Scrub(func(time.Duration) error {
		f.generation.file = sound
		return nil
	}))
	f.generation.file = failing
	err := f.Scrub(noPause)
	f.generation.file = sound
	if !proto.IsIOFailure(err) || errors.Is(err, dbfile.ErrDamaged) || !errors.Is(f.Damage(), dbfile.ErrUnreadable) {
		t.Errorf("scrub: %v; the database has noted %v", err, f.Damage())
	}
}

func TestScrub_DoesNotPassWhatItCouldNotOpen(t *testing.T) {
	noError(t, unreadableFile(t).Close())
	f := openTestFile(t, smallFile)
	f.options.OpenFile = func(string, int, os.FileMode) (*os.File, error) { return nil, syscall.EMFILE }
	if err := f.Scrub(noPause); !errors.Is(err, syscall.EMFILE) || f.Damage() != nil {
		t.Errorf("scrub: %v; the database has noted %v", err, f.Damage())
	}
}

// A stale branch page can make bbolt panic in a rollback. Which page does so depends on its order of allocation, so
// the test trips another of its assertions there.
func TestRollback_APanicOfBoltLeavesAFileThatCanBeClosed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	f, err := Open(path, smallFile)
	noError(t, err)
	churn(t, f, 0)
	w, err := f.Begin()
	noError(t, err)
	managed := reflect.ValueOf(w.(*writeTx).tx).Elem().FieldByName("managed")
	*(*bool)(managed.Addr().UnsafePointer()) = true
	w.Rollback()
	if !errors.Is(f.Damage(), dbfile.ErrDamaged) {
		t.Errorf("the damage is %v", f.Damage())
	}
	noError(t, f.Close())
	_, err = recordsAt(path)
	noError(t, err)
}

func TestDescribeWriteError_KeepsAFailureThatBoltReportsAsText(t *testing.T) {
	for text, failure := range map[string]bool{
		"file resize error: truncate db: " + syscall.EIO.Error():   true,
		"file sync error: sync db: " + syscall.EIO.Error():         true,
		"file resize error: truncate db: " + syscall.EFBIG.Error(): false,
	} {
		if err := describeWriteError(errors.New(text)); proto.IsIOFailure(err) != failure || err.Error() != text {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func TestWithOperation_TellsAFailedMappingFromAFailedRead(t *testing.T) {
	for cause, want := range map[error]string{
		syscall.ENODEV: "mmap", &os.PathError{Op: "read", Path: "db", Err: syscall.ENODEV}: "read",
	} {
		err := dbfile.WithFinding("db", describeOpenError("db", withOperation("db", cause)))
		failed, found := errors.AsType[*os.PathError](err)
		if !found || failed.Op != want || !proto.IsIOFailure(err) || errors.Is(err, dbfile.ErrDamaged) {
			t.Errorf("%v has become %v", cause, err)
		}
	}
}
