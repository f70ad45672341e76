//go:build kubernetes

package platforms

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// cgroups are the directories of one group, in each hierarchy.
type cgroups []string

// makeCgroups creates a machine's group, or with no name the run's, which holds those and is a child of this process's.
// After an error it returns what it has created.
func makeCgroups(machine string) (made cgroups, err error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		hierarchy := cmp.Or(strings.TrimPrefix(fields[1], "name="), "unified")
		dir := filepath.Join("/sys/fs/cgroup", hierarchy, fields[2], filepath.Base(workDir()), machine)
		if err := os.Mkdir(dir, 0o755); err != nil {
			return made, err
		}
		made = append(made, dir)
		if hierarchy == "cpuset" { // a new one has no CPU and no memory
			if err := errors.Join(inherit(dir, "cpuset.cpus"), inherit(dir, "cpuset.mems")); err != nil {
				return made, err
			}
		}
	}
	return made, nil
}

func inherit(dir, file string) error {
	value, err := os.ReadFile(filepath.Join(dir, "..", file))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, file), value, 0)
}

// enter returns the start of a command line that runs the rest in the group, beside its systemd if that runs.
func (c cgroups) enter() []string {
	return []string{"sh", "-ec", `for dir in $0; do
  [ ! -d $dir/init.scope ] || dir=$dir/init.scope; echo $$ >$dir/cgroup.procs; done; exec "$@"`, strings.Join(c, " ")}
}

// weigh gives the group as much CPU time as that many of the groups or processes beside it.
func (c cgroups) weigh(factor int) error {
	for _, dir := range c {
		if _, err := os.Stat(dir + "/cpu.shares"); err == nil {
			return os.WriteFile(dir+"/cpu.shares", []byte(strconv.Itoa(factor*1024)), 0)
		}
	}
	return nil
}

// remove deletes the group with its descendants. It waits for killed processes to leave them.
func (c cgroups) remove() (failures error) {
	deadline := time.Now().Add(limit)
	for _, dir := range c {
		err := removeCgroup(dir)
		for err != nil && time.Now().Before(deadline) {
			time.Sleep(100 * time.Millisecond)
			err = removeCgroup(dir)
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

func removeCgroup(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if entry.IsDir() {
			err = errors.Join(err, removeCgroup(filepath.Join(dir, entry.Name())))
		}
	}
	return errors.Join(err, os.Remove(dir))
}
