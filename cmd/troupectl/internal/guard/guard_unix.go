//go:build unix

package guard

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// exitSignaled is the exit status for a command that was killed by a signal. etcdctl uses the same status.
	exitSignaled = 255
	// orphanGrace is how long the children of an interrupted command may take to exit after the command itself. The guard
	// then kills them.
	orphanGrace = 5 * time.Second
	// pollInterval is the pause between two searches for processes that should have ended.
	pollInterval = 20 * time.Millisecond
)

// sharedClock reads the system's monotonic clock, which is the same in all processes and cannot be set.
func sharedClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // this clock always exists
	return time.Duration(now.Nano())
}

// Main is the main function of the guard process, which runs and supervises command. It returns the guard's exit
// status.
func Main(command []string) int {
	// Catch the termination signals. A terminal sends them to the whole process group, and the guard must outlive the
	// command and its children.
	signals := make(chan os.Signal, 1)
	Notify(signals)
	orders := make(chan order)
	go readOrders(orders)
	w := startSignalProbe("/bin/sh", command...)
	first := <-orders
	if first.Deadline <= sharedClock() || len(signals) > 0 {
		w.collect()
		return exitSignaled
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := startTree(cmd); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		w.collect()
		return 1
	}
	// Ctrl-Z must not stop the guard. The signals are ignored only after the command has started, because the command
	// would otherwise inherit that setting.
	signal.Ignore(syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	return supervise(cmd.Process.Pid, w, first.Deadline, orders, signals)
}

func readOrders(orders chan<- order) {
	defer close(orders)
	in := json.NewDecoder(os.Stdin)
	for {
		var next order
		if in.Decode(&next) != nil {
			return
		}
		orders <- next
	}
}

// supervise waits for the command with the process ID pid, and returns the guard's exit status. Meanwhile it passes
// signals on to the command, and kills the command and its children at the deadline, or when the calling troupectl has
// closed its pipe to the guard. The guard is the process that runs this function.
//
// If the command exits by itself, without having received a signal, supervise leaves its children running, because the
// command may have started a service on purpose.
func supervise(pid int, w *signalProbe, deadline time.Duration, orders <-chan order, signals <-chan os.Signal) int {
	exited := make(chan syscall.WaitStatus, 1)
	gone := make(chan struct{})
	go reap(pid, exited, gone)
	status := exitSignaled
	relay := relay{command: pid, signalProbe: w, own: signals, gone: gone}
	var orphansGone <-chan struct{}
	var orphansLate <-chan time.Time
	for {
		select {
		case next := <-orders: // a closed pipe yields the zero order, whose deadline is in the past
			deadline = next.Deadline
			if deadline <= sharedClock() {
				kill(pid, gone)
				return status
			}
			if next.Signal != 0 {
				relay.obey(next)
			}
		case received := <-signals:
			relay.guardGot(received, deadline)
		case result := <-exited:
			w.dismiss() // gone is not closed while the signal probe still runs
			if result.Exited() {
				status = result.ExitStatus()
			}
			if relay.last == 0 { // a shell's trap can exit before the guard has seen the same signal
				relay.awaitOwn(deadline)
			}
			if result.Exited() && relay.last == 0 {
				return status
			}
			relay.endOrphans()
			orphansGone = gone
			orphansLate = time.After(orphanGrace)
		case <-orphansGone:
			return status
		case <-orphansLate:
			kill(pid, gone)
			return status
		case <-time.After(deadline - sharedClock()):
			kill(pid, gone)
			return status
		}
	}
}

// reap waits for the command, and for the orphaned processes that this process, the command's supervisor, adopts. It
// sends the command's status to exited, and closes gone when none of the processes is left.
func reap(command int, exited chan<- syscall.WaitStatus, gone chan<- struct{}) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		if errors.Is(err, syscall.ECHILD) {
			awaitUnadopted(command)
			close(gone)
			return
		}
		if pid == command && exited != nil {
			exited <- status
			exited = nil // an orphan may later reuse the command's process ID
		}
	}
}

// kill sends SIGKILL to the command and its children until all of them are gone. It has to repeat the signal, because a
// process may fork between being found and being killed.
func kill(pid int, gone <-chan struct{}) {
	late := time.After(orphanGrace)
	for pause := pollInterval; ; {
		signalTree(pid, 0, syscall.SIGKILL)
		select {
		case <-gone:
			return
		case <-late:
			fmt.Fprintln(os.Stderr, "Warning: the command still runs; if it has changed its user, end it as that user")
			pause = time.Second
		case <-time.After(pause):
		}
	}
}
