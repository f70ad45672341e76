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
	// exitSignaled is etcdctl's status for a command that a signal has ended.
	exitSignaled = 255
	// orphanGrace is the time for the children of an interrupted command to follow it.
	orphanGrace = 5 * time.Second
	// pollInterval is the pause between two searches for processes that should have ended.
	pollInterval = 20 * time.Millisecond
)

// sharedClock reads a clock that is the same in all processes, and that nobody sets.
func sharedClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // this clock always exists
	return time.Duration(now.Nano())
}

// Main is the guard's program. It returns the exit status.
func Main(command []string) int {
	// A terminal sends these to the whole process group, and the guard must be the last to go.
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
	// Ctrl-Z must not stop the guard. Any earlier, the command would inherit this.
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

// supervise leaves the children of a command that ends by itself alone: it may have started a service on purpose.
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
		case next := <-orders: // a closed pipe gives a deadline in the past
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
			w.dismiss() // or gone would wait for it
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

// reap collects the command and the orphans that this process adopts, and closes gone when none of them is left.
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
			exited = nil // an orphan may get the same ID
		}
	}
}

// kill repeats the signal, because a process may fork between being found and being killed.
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
