package hangup

import (
	"errors"
	"syscall"
	"time"
)

// A terminal that closes sends SIGHUP too, and scripts stop a server by ending its tmux or screen session. The signal
// does not say why it was sent, so it means "stop" if the controlling terminal disappears at about the same time.
// Either may come first, because a shell passes the signal on before it exits. A member that has outlived its terminal,
// as after `troupe & exit`, takes every later SIGHUP for a reload.

// terminalPoll is the time between two checks. Only a member that has a terminal makes them.
const terminalPoll = time.Second

// terminal records when the last SIGHUP came, and when the terminal was first missed.
type terminal struct{ signalled, lost time.Time }

func (t terminal) hungUp() bool {
	return !t.lost.IsZero() && t.signalled.Sub(t.lost).Abs() < 2*terminalPoll
}

// probeTerminal fails if the process has no controlling terminal, or cannot tell.
func probeTerminal() error {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return syscall.Close(fd)
}

// terminalGone is false after an error that proves nothing, such as a lack of file descriptors.
func terminalGone() bool {
	err := probeTerminal()
	return errors.Is(err, syscall.ENXIO) || errors.Is(err, syscall.EIO)
}
