// Package cgroup limits the memory or the CPU of members, with either version of cgroups.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// ErrUnavailable says that this system or user cannot make a cgroup.
var ErrUnavailable = errors.New("a memory or CPU limit needs a cgroup that this user may create")

// New makes a memory or cpu cgroup for one run, in a place where this process's limit of that kind still applies.
func New(controller string) (string, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	var parent string
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if slices.Contains(strings.Split(fields[1], ","), controller) || fields[1] == "" && parent == "" {
			parent = filepath.Join("/sys/fs/cgroup", fields[1], fields[2])
		}
	}
	if parent == "" {
		return "", ErrUnavailable
	}
	if isVersion2(parent) {
		parent, err = parentInVersion2(parent, controller)
		if err != nil {
			return "", fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	dir, err := os.MkdirTemp(parent, "troupe-test-")
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if isVersion2(dir) {
		if err := os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+"+controller), 0); err != nil {
			return "", errors.Join(fmt.Errorf("%w: %w", ErrUnavailable, err), os.Remove(dir))
		}
	}
	return dir, nil
}

// parentInVersion2 returns the nearest cgroup, from own upwards, whose children have the controller.
//
// In version 2, only the root can both hold processes and limit its children's memory. A test that starts in
// user.slice/session.scope must therefore put its members into user.slice. If session.scope has a limit, they would
// escape it there, so that is an error.
func parentInVersion2(own, controller string) (string, error) {
	for dir := own; isVersion2(dir); dir = filepath.Dir(dir) {
		enabled, err := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control"))
		if err != nil {
			return "", err
		}
		if slices.Contains(strings.Fields(string(enabled)), controller) {
			return dir, nil
		}
		limit, err := os.ReadFile(filepath.Join(dir, controller+".max"))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		if !strings.HasPrefix(string(limit), "max") {
			return "", fmt.Errorf("%s has a %s limit, but cannot give its children one", dir, controller)
		}
	}
	return "", fmt.Errorf("no cgroup from %s upwards has %s in cgroup.subtree_control", own, controller)
}

func isVersion2(cgroup string) bool {
	_, err := os.Stat(filepath.Join(cgroup, "cgroup.controllers"))
	return err == nil
}

// Limit makes a cgroup for a member such as m1, and returns the words that make a command run in it. The limit goes
// into the file that the version of cgroups has for it.
func Limit(run, name, file1, file2 string, limit int) (prefix []string, err error) {
	dir, file := filepath.Join(run, name), file1
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	if isVersion2(dir) {
		file = file2
	}
	prefix = []string{"sh", "-ec", `echo $$ >"$0"; exec "$@"`, filepath.Join(dir, "cgroup.procs")}
	return prefix, os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, limit), 0)
}

// Resize changes the memory limit of a member's cgroup. Version 1 fails with EBUSY if the member holds more.
func Resize(run, name string, bytes int64) error {
	dir, file := filepath.Join(run, name), "memory.limit_in_bytes"
	if isVersion2(dir) {
		file = "memory.max"
	}
	return os.WriteFile(filepath.Join(dir, file), fmt.Append(nil, bytes), 0)
}

// SocketBytes returns how much of a member's memory limit its sockets take. Version 1 does not charge them.
func SocketBytes(run, name string) (bytes int64, err error) {
	if !isVersion2(run) {
		return 0, nil
	}
	stat, err := os.ReadFile(filepath.Join(run, name, "memory.stat"))
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(stat), "\nsock ")
	_, err = fmt.Sscan(value, &bytes)
	return bytes, err
}

// Remove removes a run's cgroup, which is busy until the kernel has ended its processes.
func Remove(dir string) (err error) {
	for range 100 {
		members, _ := filepath.Glob(filepath.Join(dir, "m[0-9]*"))
		for _, member := range members {
			_ = os.Remove(member) // if it stays, so does dir
		}
		if err = os.Remove(dir); err == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

// Container makes a memory cgroup for a single member. It returns the words that make a command run in it, and a
// function that removes it after the member has ended.
func Container(bytes int) (prefix []string, remove func() error, err error) {
	group, err := New("memory")
	if err != nil {
		return nil, nil, err
	}
	prefix, err = Limit(group, "m1", "memory.limit_in_bytes", "memory.max", bytes)
	if err != nil {
		return nil, nil, errors.Join(err, Remove(group))
	}
	return prefix, func() error { return Remove(group) }, nil
}
