// Package guard runs a command that must not outlive a deadline, and neither must its children.
//
// A second troupectl process, the guard, stands between the caller and the command, and reads orders from a pipe. It
// kills the command and its children when the pipe closes or the deadline passes. So they also end if the caller is
// killed or paused.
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

// Argument makes troupectl a guard if it comes first. The command follows.
const Argument = "__guard"

// processName keeps "pkill -9 troupectl" from reaching the guard, which must outlive the caller to end the command.
const processName = "lock-guard"

// Notify sends the signals that ask a job to end to c. Those that are ignored, as under nohup, stay so for the command.
func Notify(c chan<- os.Signal) {
	for _, sig := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(sig) {
			signal.Notify(c, sig)
		}
	}
}

// order is a message to the guard. The first one starts the command.
type order struct {
	// Signal, unless 0, goes to the command and its children.
	Signal syscall.Signal
	// Relayed means that the caller has got Signal itself, perhaps together with its whole process group.
	Relayed bool
	// Deadline is on sharedClock, so that time spent in the pipe does not extend it.
	Deadline time.Duration
}

// Process is a guarded command. Its methods are for one goroutine.
type Process struct {
	// Done gets the command's result, as from exec.Cmd.Wait. Death by a signal is status 255.
	Done <-chan error

	orders   io.Writer
	deadline time.Duration
}

// Start runs a command with further variables, this process's output, and no input.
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
	now := sharedClock() // read first, so that a pause here makes the deadline earlier
	p.deadline = now + time.Until(deadline)
	p.send(order{})
}

// Relay passes a signal that this process has got on to the command and its children, unless they have got it too.
func (p *Process) Relay(sig syscall.Signal) { p.send(order{Signal: sig, Relayed: true}) }

func (p *Process) send(o order) {
	o.Deadline = p.deadline
	_ = json.NewEncoder(p.orders).Encode(o) // Done reports a guard that has ended
}

// Stop sends SIGTERM, and SIGKILL after grace or at the deadline. It waits until the command and its children are gone.
func (p *Process) Stop(grace time.Duration) {
	p.deadline = min(p.deadline, sharedClock()+grace)
	p.send(order{Signal: syscall.SIGTERM})
	<-p.Done //nolint:errcheck // the caller has ended the command, so its status says nothing
}
