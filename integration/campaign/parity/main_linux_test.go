//go:build long

package parity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"troupe/integration/harness"
	"troupe/integration/harness/cgroup"
)

// A run is a child process in namespaces of its own. These variables make the test binary one.
const (
	scenarioVariable  = "TROUPE_PARITY_SCENARIO"
	directoryVariable = "TROUPE_PARITY_DIR"
	delayVariable     = "TROUPE_PARITY_DELAY"
	cgroupVariable    = "TROUPE_PARITY_CGROUP"
	resultFile        = "result.json"
	// runTimeout is above the sum of a run's own deadlines.
	runTimeout = 6 * time.Minute
)

func TestMain(m *testing.M) {
	var err error
	switch {
	case os.Getenv(crowdVariable) != "":
		err = crowdChild(os.Getenv(crowdVariable))
	case os.Getenv(neighbourVariable) != "":
		err = neighbourChild(os.Getenv(neighbourVariable))
	case os.Getenv(scenarioVariable) != "":
		err = child(os.Getenv(scenarioVariable), os.Getenv(directoryVariable))
	default:
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// child runs a scenario on the server that TROUPE_TEST_BINARY names.
func child(text, dir string) error {
	s, err := Parse(text)
	if err != nil {
		return err
	}
	delay, err := time.ParseDuration(os.Getenv(delayVariable))
	if err != nil {
		return err
	}
	result, err := play(s, dir, delay)
	if err != nil {
		return err
	}
	data, err := json.MarshalIndent(result, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, resultFile), data, 0o644)
}

// runIsolated runs a scenario on one kind of server, and leaves the logs in dir.
func runIsolated(
	ctx context.Context, s Scenario, kind harness.Kind, dir string, delay time.Duration,
) (result Result, err error) {
	server, err := harness.BinaryPath(kind)
	if err != nil {
		return result, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return result, err
	}
	var group string
	for _, controller := range []string{"memory", "cpu"} {
		if !s.Has(controller) {
			continue
		}
		group, err = cgroup.New(controller)
		if err != nil {
			return result, err
		}
		defer func() { err = errors.Join(err, cgroup.Remove(group)) }()
	}
	defer func() { err = errors.Join(err, os.RemoveAll(filepath.Join(dir, workDir))) }()
	ctx, cancel := context.WithTimeout(ctx, runTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe")
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin", scenarioVariable + "=" + s.String(), directoryVariable + "=" + dir,
		cgroupVariable + "=" + group, "TROUPE_TEST_BINARY=" + server, "TROUPE_TEST_LOGS=" + dir,
		delayVariable + "=" + delay.String(),
		"GOMAXPROCS=1", // passing each packet between threads would cost more than the servers do
	}
	cmd.SysProcAttr = isolation()
	if out, err := cmd.CombinedOutput(); err != nil {
		return result, fmt.Errorf("%s: %w: %s", kind, err, out)
	}
	data, err := os.ReadFile(filepath.Join(dir, resultFile))
	if err != nil {
		return result, err
	}
	err = json.Unmarshal(data, &result)
	return result, err
}

// isolation gives a process a network and mounts of its own, and makes it root there.
func isolation() *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		a.Cloneflags |= syscall.CLONE_NEWUSER
		a.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return a
}

// requireNamespaces skips a test on a system that cannot run the campaign.
func requireNamespaces(t *testing.T) {
	t.Helper()
	cmd := exec.Command("sh", "-c", "PATH=$PATH:/usr/sbin:/sbin; command -v nsenter && ip tuntap add mode tun")
	cmd.SysProcAttr = isolation()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Skipf("the campaign needs namespaces, /dev/net/tun, ip and nsenter: %v: %s", err, out)
	}
}
