//go:build long

package parity

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

var errNoCgroup = errors.New("a memory limit needs a cgroup that this user may create")

// newCgroup makes a memory cgroup for one run, below that of this process, so that its limits still apply.
func newCgroup() (string, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	var parent string
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if fields[1] == "memory" || fields[1] == "" && parent == "" {
			parent = filepath.Join("/sys/fs/cgroup", fields[1], fields[2])
		}
	}
	if parent == "" {
		return "", errNoCgroup
	}
	dir, err := os.MkdirTemp(parent, "troupe-parity-")
	if err != nil {
		return "", fmt.Errorf("%w: %w", errNoCgroup, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "memory.limit_in_bytes")); err != nil { // version 2
		if err := os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+memory"), 0); err != nil {
			return "", errors.Join(fmt.Errorf("%w: %w", errNoCgroup, err), os.Remove(dir))
		}
	}
	return dir, nil
}

// limitMemory makes a cgroup for one member, and returns the words that make a command run in it.
func limitMemory(name string, bytes int) (prefix []string, err error) {
	dir := filepath.Join(os.Getenv(cgroupVariable), name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "memory.limit_in_bytes")
	if _, err := os.Stat(file); err != nil {
		file = filepath.Join(dir, "memory.max")
	}
	prefix = []string{"sh", "-ec", `echo $$ >"$0"; exec "$@"`, filepath.Join(dir, "cgroup.procs")}
	return prefix, os.WriteFile(file, fmt.Append(nil, bytes), 0)
}

// removeCgroup removes a run's cgroup, which is busy until the kernel has ended its processes.
func removeCgroup(dir string) (err error) {
	for range 100 {
		members, _ := filepath.Glob(filepath.Join(dir, "m[0-9]"))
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
