//go:build slow

package dev_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"troupe/integration/harness"
)

const (
	waitTimeout = 2 * time.Minute
	// A cluster needs consecutive ports. They come from below the range of the harness.
	firstPort, lastPort, clusterPorts = 19000, 19990, 6
)

// cluster is a data directory, a block of ports and the latest `troupe dev` process on them.
type cluster struct {
	t           *testing.T
	dir, output string
	port        int
	cmd         *exec.Cmd
	exited      chan struct{}
	pids        []int
}

// newCluster reserves a block of ports against other test processes by listening on the port after it.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	harness.TroupeOnly(t, "the dev sub-command")
	c := &cluster{t: t, dir: filepath.Join(t.TempDir(), "data"), output: filepath.Join(t.TempDir(), "output")}
	for c.port = firstPort; c.port < lastPort; c.port += clusterPorts + 1 {
		lock, err := net.Listen("tcp", c.address(clusterPorts))
		if err != nil {
			continue
		}
		t.Cleanup(func() { lock.Close() })
		if c.portsFree() == nil {
			return c
		}
	}
	t.Fatal("no free block of ports")
	return nil
}

func binary(t *testing.T) []string {
	t.Helper()
	path, err := harness.BinaryPath(harness.Troupe)
	if err != nil {
		t.Fatal(err)
	}
	return []string{path}
}

func (c *cluster) address(offset int) string { return fmt.Sprintf("127.0.0.1:%d", c.port+offset) }

func (c *cluster) url(member int) string { return "http://" + c.address(2*member) }

func (c *cluster) args(more []string) []string {
	return append([]string{"dev", "--data-dir", c.dir, "--base-port", strconv.Itoa(c.port)}, more...)
}

func (c *cluster) portsFree() error {
	for offset := range clusterPorts {
		listener, err := net.Listen("tcp", c.address(offset))
		if err != nil {
			return err
		}
		listener.Close()
	}
	return nil
}

// start runs the program with variables that would each stop a member from starting, and waits for the cluster.
func (c *cluster) start(program []string, args ...string) {
	c.t.Helper()
	output, err := os.Create(c.output)
	if err != nil {
		c.t.Fatal(err)
	}
	defer output.Close()
	cmd, exited := exec.Command(program[0], slices.Concat(program[1:], c.args(args))...), make(chan struct{})
	cmd.Env = append(os.Environ(), "ETCD_NAME=other", "TROUPE_LOG_LEVEL=noisy")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = output, output, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	go func() {
		_ = cmd.Wait() // the outcome is in cmd.ProcessState
		close(exited)
	}()
	c.t.Cleanup(func() {
		if c.t.Failed() {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the group may be gone
		}
		_ = cmd.Process.Signal(syscall.SIGTERM) // most tests have stopped it themselves
		select {
		case <-exited:
		case <-time.After(waitTimeout):
			c.t.Error("the cluster did not stop")
		}
	})
	c.cmd, c.exited, c.pids = cmd, exited, nil
	table := c.await(`(?s).*The cluster is ready`)[0]
	for _, row := range regexp.MustCompile(`(?m)^m\d +(\d+) `).FindAllStringSubmatch(table, -1) {
		c.pids = append(c.pids, c.number(row[1]))
	}
}

// await waits until the output matches the pattern and returns the submatches.
func (c *cluster) await(pattern string) (match []string) {
	c.t.Helper()
	expression := regexp.MustCompile(pattern)
	harness.Eventually(c.t, waitTimeout, "output that matches "+pattern, func() error {
		text, err := os.ReadFile(c.output)
		if match = expression.FindStringSubmatch(string(text)); err == nil && match == nil {
			return fmt.Errorf("the output is:\n%s", text)
		}
		return err
	})
	return match
}

// awaitCtl waits, through an election if there is one, until troupectl prints the text.
func (c *cluster) awaitCtl(member int, want string, args ...string) {
	c.t.Helper()
	command := harness.Command{Program: harness.TroupeCtlPath(c.t), Args: append(args, "--endpoints", c.url(member))}
	harness.Eventually(c.t, waitTimeout, "troupectl prints "+want, func() error {
		if out := harness.Run(c.t, command); !strings.Contains(out.Stdout, want) {
			return fmt.Errorf("%+v", out)
		}
		return nil
	})
}

func (c *cluster) awaitCleanExit() {
	c.t.Helper()
	select {
	case <-c.exited:
	case <-time.After(waitTimeout):
		c.t.Fatal("troupe dev did not exit")
	}
	if err := c.portsFree(); err != nil || !c.cmd.ProcessState.Success() {
		c.t.Fatalf("troupe dev: %v; ports: %v", c.cmd.ProcessState, err)
	}
}

func (c *cluster) refuses(code int, want string, args ...string) {
	c.t.Helper()
	out := harness.Program(c.t, harness.Troupe, nil, c.args(args)...)
	if out.Code != code || !strings.Contains(out.Stdout+out.Stderr, want) {
		c.t.Errorf("%v: %+v, want code %d and %q", args, out, code, want)
	}
}

func (c *cluster) signal(pid int, signal syscall.Signal) {
	c.t.Helper()
	if err := syscall.Kill(pid, signal); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) number(text string) int {
	c.t.Helper()
	n, err := strconv.Atoi(text)
	if err != nil {
		c.t.Fatal(err)
	}
	return n
}
