package boltfile

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// readAttempts is how often a read is made before its failure is reported.
const readAttempts = 3

// diskReader reads bytes that must exist. A file that ends before them is damaged, and a failed read leaves it unknown.
type diskReader struct{ from io.ReaderAt }

func (r diskReader) ReadAt(b []byte, offset int64) (n int, err error) {
	for range readAttempts {
		n, err = r.from.ReadAt(b, offset)
		switch {
		case n == len(b):
			return n, nil
		case errors.Is(err, dbfile.ErrDamaged), errors.Is(err, dbfile.ErrUnreadable):
			return n, err
		case errors.Is(err, io.EOF):
			return n, fmt.Errorf("%w: it ends before byte %d", dbfile.ErrDamaged, offset+int64(len(b)))
		case !proto.IsIOFailure(err):
			return n, err
		}
	}
	return n, unreadableAt(offset+int64(n), err)
}

func unreadableAt(offset int64, cause error) error {
	place := fmt.Sprint("byte ", offset)
	return &dbfile.Fault{Err: fmt.Errorf("%w at %s: %w", dbfile.ErrUnreadable, place, cause), Place: place}
}

// errPageFault is the cause of a failed read through the mapping, for which the kernel gives no error number.
var errPageFault = errors.New("the kernel could not load a mapped page")

// memoryFault is the panic of an access to an invalid address other than nil.
type memoryFault interface {
	runtime.Error
	Addr() uintptr
}

// catchFaults runs code that touches the mapped pages, and turns bbolt's reactions to a bad page into an error: it
// panics on a wrong header, and follows wrong offsets out of the file. explain judges a fault at an address. Any other
// panic is a bug of ours, and goes on.
func catchFaults(access func() error, explain func(address uintptr) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case memoryFault:
			err = explain(reason.Addr())
		default:
			if !panickedInBolt() {
				panic(reason) // the stack still has the frames of the first panic
			}
			err = fmt.Errorf("%w: bbolt rejects a page: %v", dbfile.ErrDamaged, reason)
		}
	}()
	return access()
}

// panickedInBolt reports whether the innermost function of the current panic, apart from the standard library's, is
// one of bbolt. A deferred function calls it.
func panickedInBolt() bool {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	belowPanic := false
	for {
		frame, more := frames.Next()
		switch {
		case !belowPanic:
			belowPanic = frame.Function == "runtime.gopanic"
		case strings.HasPrefix(frame.Function, "go.etcd.io/bbolt"):
			return true
		case strings.HasPrefix(frame.Function, "troupe/"):
			return false
		}
		if !more {
			return false
		}
	}
}

// explainFault judges a fault at an address. Inside the file's length the disk has failed to deliver a page. Anywhere
// else a page holds a wrong offset, or the file has been truncated.
func (g *generation) explainFault(address uintptr) error {
	stat, err := g.file.Stat()
	if err != nil {
		return fmt.Errorf("%w: %w, and then: %w", dbfile.ErrUnreadable, errPageFault, err)
	}
	if offset := uint64(address - g.mapping.Load()); offset < uint64(stat.Size()) {
		return unreadableAt(int64(offset), errPageFault)
	}
	return fmt.Errorf("%w: it refers to bytes beyond its end", dbfile.ErrDamaged)
}

// withIOError gives an error back the EIO that bbolt has passed on as text, as it does when it cannot grow a file.
func withIOError(err error) error {
	text, failed := strings.CutSuffix(err.Error(), syscall.EIO.Error())
	if !failed || errors.Is(err, syscall.EIO) {
		return err
	}
	return fmt.Errorf("%s%w", text, syscall.EIO)
}
