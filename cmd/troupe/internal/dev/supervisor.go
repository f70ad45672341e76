package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

const (
	pollInterval = 100 * time.Millisecond
	// startTimeout covers two elections at the longest election timeout that a member accepts.
	startTimeout = 4 * time.Minute
	// stopTimeout is how long a member has between SIGTERM and SIGKILL.
	stopTimeout = 10 * time.Second
)

type supervisor struct {
	members []*member
	environ []string
	out     io.Writer
	exited  chan *member
	started bool // true once the cluster has been announced as ready
}

// Run starts the cluster that c describes, and prints its progress to out until ctx ends. c must have passed Validate.
// The members' environment is environ plus MemberVariable. A member that exits stays down until this process receives
// SIGUSR1. Run fails if the cluster does not become ready within startTimeout, or if too few members for a quorum are
// left before it is ready. No member is running when Run returns.
func Run(ctx context.Context, c Config, environ []string, out io.Writer) error {
	if err := c.checkPorts(); err != nil {
		return err
	}
	if c.Restore != "" {
		if err := c.restore(ctx, out); err != nil {
			return fmt.Errorf("--restore=%s: %w", c.Restore, err)
		}
	}
	if err := c.prepareDataDir(); err != nil {
		return fmt.Errorf("--data-dir=%s: %w", c.DataDir, err)
	}
	s := &supervisor{environ: environ, out: out, exited: make(chan *member, c.Members)}
	for i := range c.Members {
		s.members = append(s.members, &member{
			name: memberName(i), clientURL: c.clientURL(i), peerURL: c.peerURL(i), flags: c.Flags(i),
			logPath: filepath.Join(c.DataDir, memberName(i)+".log"),
		})
	}
	fmt.Fprintf(out, "Starting a cluster of %d with data and logs in %s\n", c.Members, c.DataDir)
	defer s.stop()
	return s.supervise(ctx)
}

func (s *supervisor) supervise(ctx context.Context) error {
	restart := make(chan os.Signal, 1)
	signal.Notify(restart, syscall.SIGUSR1)
	defer signal.Stop(restart)
	goRunDied := watchGoRun()
	if err := s.startMissing(); err != nil {
		return err
	}
	poll, deadline := time.Tick(pollInterval), time.After(startTimeout)
	for ctx.Err() == nil && !goRunDied() {
		select {
		case <-ctx.Done():
		case <-poll:
			s.probe(ctx)
		case <-restart:
			if err := s.startMissing(); err != nil {
				fmt.Fprintln(s.out, err)
			}
		case m := <-s.exited:
			s.recordExit(m)
			if !s.started && len(s.running()) <= len(s.members)/2 {
				return errors.New("the cluster did not start: too few members are left for a quorum")
			}
			fmt.Fprintf(s.out, "  %d of %d running. To bring it back: kill -USR1 %d\n",
				len(s.running()), len(s.members), os.Getpid())
		case <-deadline:
			if !s.started {
				return fmt.Errorf("the cluster did not start within %v; see the members' logs", startTimeout)
			}
		}
	}
	return nil
}

func (s *supervisor) running() []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return m.cmd == nil })
}

func (s *supervisor) startMissing() error {
	for _, m := range s.members {
		if m.cmd != nil {
			continue
		}
		if err := m.start(s.environ, s.exited); err != nil {
			return fmt.Errorf("cannot start %s: %w", m.name, err)
		}
	}
	return nil
}

func (s *supervisor) recordExit(m *member) {
	state := m.cmd.ProcessState
	fmt.Fprintf(s.out, "%s (pid %d) is down: %v\n", m.name, m.cmd.Process.Pid, state)
	if state.ExitCode() > 0 {
		fmt.Fprintf(s.out, "  %s ends with: %s\n", m.logPath, m.lastLogLine())
	}
	m.cmd = nil
}

// probe checks the members that are not ready yet. It announces the cluster once all running members are ready.
func (s *supervisor) probe(ctx context.Context) {
	all := true
	for _, m := range s.running() {
		if m.ready {
			continue
		}
		m.ready = m.serves(ctx)
		all = all && m.ready
		if !m.ready {
			m.reportWait(s.out)
		}
		if m.ready && s.started {
			fmt.Fprintf(s.out, "%s (pid %d) is back\n", m.name, m.cmd.Process.Pid)
		}
	}
	if all && !s.started {
		s.started = true
		s.announce()
	}
}

func (s *supervisor) announce() {
	var endpoints []string
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nMEMBER\tPID\tCLIENT URL\tPEER URL\tLOG")
	for _, m := range s.running() {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", m.name, m.cmd.Process.Pid, m.clientURL, m.peerURL, m.logPath)
		endpoints = append(endpoints, m.clientURL)
	}
	_ = table.Flush() // if the output is closed, the error cannot be reported either
	fmt.Fprintf(s.out, `
Debug page: %s/debug/cluster
Try:        troupectl --endpoints=%s status
Console:    troupectl --endpoints=%[2]s ui

The cluster is ready. Ctrl-C stops it and keeps the data.
`, endpoints[0], strings.Join(endpoints, ","))
}

// stop ends the members one at a time, so that a leader never waits to transfer leadership to a member that is itself
// shutting down.
func (s *supervisor) stop() {
	for _, m := range s.running() {
		m.cmd.Process.Signal(syscall.SIGCONT)
	}
	for _, m := range s.members {
		if m.cmd != nil {
			m.cmd.Process.Signal(syscall.SIGTERM)
		}
		for deadline := time.After(stopTimeout); m.cmd != nil; {
			select {
			case gone := <-s.exited:
				gone.cmd = nil
			case <-deadline:
				fmt.Fprintf(s.out, "%s did not stop within %v; killing it\n", m.name, stopTimeout)
				m.cmd.Process.Signal(syscall.SIGKILL)
			}
		}
	}
	fmt.Fprintln(s.out, "All members have stopped.")
}
