//go:build unix

package kv

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// readable reports whether a read from source is known not to block.
func readable(source io.Reader) bool {
	file, ok := source.(*os.File)
	if !ok {
		return false
	}
	polled := []unix.PollFd{{Fd: int32(file.Fd()), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(polled, 0); !errors.Is(err, unix.EINTR) {
			return polled[0].Revents&unix.POLLIN != 0
		}
	}
}
