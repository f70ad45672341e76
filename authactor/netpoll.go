package authactor

import (
	"errors"
	"os"
	"runtime"
)

// pollWaiter suspends a goroutine until Go has polled the network. The zero value is ready.
//
// Go polls only on a processor that has nothing to run, and otherwise every 10 to 20 ms. So runtime.Gosched lets no new
// request in. A sleep does, but leaves the processor idle for a millisecond. A goroutine that waits for a readable pipe
// is woken by the same poll that finds the requests.
type pollWaiter struct {
	reader, writer *os.File
	token          [1]byte
}

// wait only yields if it gets no pipe, as when all file descriptors are in use.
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
	// The token is written inside Read, which forgets any readiness from before its call.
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
