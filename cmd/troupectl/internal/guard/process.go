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
	"syscall"
	"time"
)

// Argument makes troupectl a guard if it comes first. The command follows.
const Argument = "__guard"

// order is a message to the guard. The first one starts the command.
type order struct {
	// Signal, unless 0, goes to the command and its children.
	Signal syscall.Signal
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
	p.Signal(0)
}

// Signal sends a signal to the command and its children.
func (p *Process) Signal(sig syscall.Signal) {
	_ = json.NewEncoder(p.orders).Encode(order{sig, p.deadline}) // Done reports a guard that has ended
}

// Stop sends SIGTERM, and SIGKILL after grace or at the deadline. It waits until the command and its children are gone.
func (p *Process) Stop(grace time.Duration) {
	p.deadline = min(p.deadline, sharedClock()+grace)
	p.Signal(syscall.SIGTERM)
	<-p.Done
}
