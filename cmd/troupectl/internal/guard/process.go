// Package guard runs a command so that neither the command nor its children outlive a deadline.
//
// The calling process starts a second troupectl process, the guard, which starts the command. The guard reads orders
// from the caller through a pipe. It kills the command and its children when the pipe closes or the deadline passes. So
// the command also ends if the caller is killed or paused. Only if the command exits by itself are its children left
// running.
package guard

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// Argument is the first command-line argument of a troupectl process that is to run as a guard. The remaining arguments
// are the command to run.
const Argument = "__guard"

// processName is the name of the guard, the second troupectl process that supervises the command. It differs from
// "troupectl", so that "pkill -9 troupectl" does not kill the guard. The guard must outlive the troupectl that has
// started it, in order to end the command.
const processName = "lock-guard"

// Notify relays SIGINT, SIGTERM, SIGHUP and SIGQUIT to c. It skips any of them that this process ignores, for example
// under nohup, so that the command inherits them as ignored too.
func Notify(c chan<- os.Signal) {
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(sig) {
			signal.Notify(c, sig)
		}
	}
}

// order is a message from the calling process to the guard. The first order makes the guard start the command.
type order struct {
	// Signal is a signal that the guard should send to the command and its children, or 0.
	Signal syscall.Signal
	// Relayed is true if the calling process has itself received Signal. The signal may then have gone to the whole
	// process group, including the command.
	Relayed bool
	// Deadline is an absolute time on sharedClock, so that a delay in the pipe does not extend the deadline.
	Deadline time.Duration
}

// Process is a command that runs under a guard. Its methods must not be called concurrently.
type Process struct {
	// Done receives the command's result, as exec.Cmd.Wait would return it. A command that was killed by a signal has the
	// exit status 255.
	Done <-chan error

	orders   io.Writer
	deadline time.Duration
}

// Start runs command under a guard, a second troupectl process that kills the command at deadline. The command gets
// this process's environment plus variables. It shares this process's stdout and stderr, and has no stdin.
func Start(command, variables []string, deadline time.Time) (*Process, error) {
	if _, err := exec.LookPath(command[0]); err != nil {
		return nil, fmt.Errorf("%w; name a program, or pass a shell's line as -- sh -c 'LINE'", err)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self, append([]string{Argument}, command...)...)
	cmd.Args[0] = processName
	cmd.Env = append(os.Environ(), variables...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	orders, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	p := &Process{Done: done, orders: orders}
	p.Extend(deadline)
	return p, nil
}

// Extend moves the deadline.
func (p *Process) Extend(deadline time.Time) {
	now := sharedClock() // read before time.Until, so that a pause in between makes the deadline earlier
	p.deadline = now + time.Until(deadline)
	p.send(order{})
}

// Relay passes a signal that this process has received on to the command and its children, unless they have received it
// too.
func (p *Process) Relay(sig syscall.Signal) { p.send(order{Signal: sig, Relayed: true}) }

func (p *Process) send(o order) {
	o.Deadline = p.deadline
	_ = json.NewEncoder(p.orders).Encode(o) // if the guard has exited, Done reports that
}

// Stop sends SIGTERM to the command and its children. SIGKILL follows after grace, or at the deadline if that is
// earlier. Stop waits until the command and its children are gone.
func (p *Process) Stop(grace time.Duration) {
	p.deadline = min(p.deadline, sharedClock()+grace)
	p.send(order{Signal: syscall.SIGTERM})
	<-p.Done //nolint:errcheck // the caller has ended the command, so its status says nothing
}
