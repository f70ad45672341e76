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

// readAttempts is how many times a read is tried before its failure is reported.
const readAttempts = 3

// diskReader reads bytes that must exist in the file. If the file ends before them, the error is dbfile.ErrDamaged.
// If the read keeps failing, the error is dbfile.ErrUnreadable, because it is then unknown whether the file is
// corrupt.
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

// catchFaults runs access, which touches the mapped pages, and turns bbolt's reactions to a corrupt page into an error.
// bbolt panics on a wrong page header, and causes a memory fault when it follows a wrong offset out of the file.
// explain returns the error for a fault at an address. Every panic that began in bbolt counts as corruption. Any other
// panic is a bug in troupe, and is raised again.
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

// panickedInBolt reports whether the current panic began in bbolt, or in code that bbolt called, and not in troupe's
// code. It must be called from a deferred function.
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

// explainFault returns the error for a memory fault at an address. If the address lies within the file's length, the
// disk has failed to read a page. Otherwise the file is corrupt: a page holds a wrong offset, or the file has been
// truncated.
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

// withIOError makes err wrap syscall.EIO if its text ends with the text of EIO. bbolt passes some errors on only as
// text, for example when it cannot grow a file.
func withIOError(err error) error {
	text, failed := strings.CutSuffix(err.Error(), syscall.EIO.Error())
	if !failed || errors.Is(err, syscall.EIO) {
		return err
	}
	return fmt.Errorf("%s%w", text, syscall.EIO)
}
