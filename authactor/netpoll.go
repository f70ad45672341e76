package authactor

import (
	"errors"
	"os"
	"runtime"
)

// pollWaiter suspends a goroutine until the Go runtime has polled the network, so that newly arrived requests can run.
// The zero value is ready to use.
//
// The runtime polls when a processor has nothing to run, and otherwise only every 10 to 20 ms. So runtime.Gosched does
// not let a new request in. A sleep does, but leaves the processor idle for a millisecond. pollWaiter instead writes a
// byte to a pipe, and waits until the runtime reports the pipe as readable. The poll that does so also finds the new
// requests.
type pollWaiter struct {
	reader, writer *os.File
	token          [1]byte
}

// wait blocks until the runtime has polled the network. If the pipe fails, for example because all file descriptors are
// in use, wait falls back to runtime.Gosched.
func (w *pollWaiter) wait() {
	if w.awaitToken() != nil {
		w.close()
		runtime.Gosched()
	}
}

func (w *pollWaiter) awaitToken() (err error) {
	if w.reader == nil {
		w.reader, w.writer, err = os.Pipe()
		if err != nil {
			return err
		}
	}
	raw, err := w.reader.SyscallConn()
	if err != nil {
		return err
	}
	// The byte must be written inside the callback, because raw.Read ignores a readiness event from before it was
	// called.
	written := false
	var errWrite error
	err = raw.Read(func(uintptr) (done bool) {
		if written {
			return true
		}
		written = true
		_, errWrite = w.writer.Write(w.token[:])
		return errWrite != nil
	})
	if err != nil || errWrite != nil {
		return errors.Join(err, errWrite)
	}
	_, err = w.reader.Read(w.token[:])
	return err
}

func (w *pollWaiter) close() {
	if w.reader == nil {
		return
	}
	_ = w.reader.Close() // the pipe holds no data
	_ = w.writer.Close()
	*w = pollWaiter{}
}
