package hangup

import (
	"errors"
	"syscall"
	"time"
)

// SIGHUP has two meanings. It asks for a reload, but a terminal that closes sends it too, and scripts stop a server by
// ending its tmux or screen session. The signal does not show which is meant. So the member stops if its controlling
// terminal disappears at about the same time as the signal arrives. Either may come first, because a shell passes the
// signal on before it exits.
//
// A member that has outlived its terminal, as after `troupe & exit`, treats every later SIGHUP as a reload.

// terminalPoll is the time between two checks that the terminal still exists. A member without a terminal makes none.
const terminalPoll = time.Second

// terminal records when the last SIGHUP arrived, and when the controlling terminal was first found to be gone.
type terminal struct{ signalled, lost time.Time }

func (t terminal) hungUp() bool {
	return !t.lost.IsZero() && t.signalled.Sub(t.lost).Abs() < 2*terminalPoll
}

// probeTerminal opens the controlling terminal. It returns an error if the process has none, or if the open fails for
// another reason.
func probeTerminal() error {
	fd, err := syscall.Open("/dev/tty", syscall.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return syscall.Close(fd)
}

// terminalGone reports whether the process certainly has no controlling terminal. It returns false after an error that
// proves nothing, such as a lack of file descriptors.
func terminalGone() bool {
	err := probeTerminal()
	return errors.Is(err, syscall.ENXIO) || errors.Is(err, syscall.EIO)
}
