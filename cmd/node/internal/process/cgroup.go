package process

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// noLimit represents the value "max" of cgroup v2. For no limit, cgroup v1 reports the same number, rounded down to
// whole pages.
const noLimit = math.MaxInt64

// allowance describes how much memory the cgroup allows this process, in bytes. The zero value means no limit.
type allowance struct {
	// limit is the lowest memory limit of the cgroup and its ancestors.
	limit int64
	// pinned is the memory that the process's own cgroup uses for socket buffers, locked pages and tmpfs files.
	pinned int64
	// others is the part of limit that is used by anything but this process's heap, including other processes. The kernel
	// may swap such memory out.
	others int64
}

// cgroupFiles holds the names of files and statistics that differ between cgroup v1 and v2.
type cgroupFiles struct {
	// limits are the names of the files that contain a memory limit.
	limits []string
	// anonymous, tmpfs and locked are the names of rows in memory.stat. The rows active_anon and inactive_anon cannot be
	// used for anonymous memory, because they count a whole huge page even after Go has returned a part of it.
	anonymous, tmpfs, locked string
}

var (
	version1 = &cgroupFiles{
		limits:    []string{"memory.limit_in_bytes"},
		anonymous: "total_rss", tmpfs: "total_shmem", locked: "total_unevictable",
	}
	// memory.high counts as a limit too, because above it the kernel throttles a process without swap almost to a halt.
	version2 = &cgroupFiles{
		limits:    []string{"memory.max", "memory.high"},
		anonymous: "anon", tmpfs: "shmem", locked: "unevictable",
	}
)

// cgroupLevel is the process's cgroup or one of its ancestors.
type cgroupLevel struct {
	dir string
	// limits has the last value that was read from each of cgroupFiles.limits.
	limits         [2]int64
	pinned, others int64
}

func (l *cgroupLevel) limit() int64 { return min(l.limits[0], l.limits[1]) }

// cgroup reads what the process's memory cgroup allows. A file that cannot be read keeps its last value.
type cgroup struct {
	root fs.FS
	// fixed is set by tests whose levels do not come from /proc/self/cgroup. Otherwise, membership is the content of
	// /proc/self/cgroup from which the levels were derived.
	fixed      bool
	membership string
	files      *cgroupFiles
	// levels holds the process's own cgroup, followed by its ancestors. It is empty if the process has no memory cgroup.
	levels []cgroupLevel
	// inherited is set only with cgroup v1. It is the lowest limit of all ancestors, including those that are not visible
	// inside a container.
	inherited int64
	// ownBytes returns the anonymous memory of this process.
	ownBytes func() (int64, error)
}

// read reads the cgroup's location, limits and memory usage again. It returns the errors for the values that it could
// not read.
func (c *cgroup) read() error {
	err := c.locate()
	_, limitsErr := c.readLimits()
	err = errors.Join(err, limitsErr)
	for i := range c.levels {
		if c.levels[i].limit() != noLimit || i == 0 && !c.lacksController(c.levels[i].dir) {
			err = errors.Join(err, c.readUse(i))
		}
	}
	return err
}

// readLimits reads only the limits again, and reports whether any has changed. That is much cheaper than read, for
// which the kernel must add up the memory usage.
func (c *cgroup) readLimits() (changed bool, err error) {
	for i := range c.levels {
		level := &c.levels[i]
		for j, name := range c.files.limits {
			limit, fileErr := c.readLimit(path.Join(level.dir, name), level.limits[j])
			changed = changed || limit != level.limits[j]
			level.limits[j] = limit
			err = errors.Join(err, fileErr)
		}
	}
	return changed, err
}

// readLimit returns the memory limit in a cgroup file. If the file cannot be read or parsed, it returns last, the
// previous value, with the error.
func (c *cgroup) readLimit(file string, last int64) (int64, error) {
	text, err := fs.ReadFile(c.root, file)
	if errors.Is(err, fs.ErrNotExist) && (last == noLimit || c.lacksController(path.Dir(file))) {
		return noLimit, nil
	}
	if err != nil {
		return last, err
	}
	limit, err := parseLimit(strings.TrimSpace(string(text)))
	if err != nil {
		return last, fmt.Errorf("%s: %w", file, err)
	}
	return limit, nil
}

func parseLimit(text string) (int64, error) {
	if text == "max" {
		return noLimit, nil
	}
	limit, err := strconv.ParseUint(text, 10, 64)
	if limit > noLimit/2 {
		return noLimit, err
	}
	return int64(limit), err
}

// lacksController reports whether the memory controller is known to be disabled for the cgroup in dir. Such a cgroup
// has no memory.* files.
func (c *cgroup) lacksController(dir string) bool {
	text, err := fs.ReadFile(c.root, path.Join(dir, "cgroup.controllers"))
	return err == nil && !slices.Contains(strings.Fields(string(text)), "memory")
}

// readUse computes how much memory the cgroup at level i uses apart from this process. The process may grow or shrink
// while memory.stat is read. So readUse measures the process before and after, and subtracts the larger value.
func (c *cgroup) readUse(i int) error {
	before, beforeErr := c.ownBytes()
	text, statErr := fs.ReadFile(c.root, path.Join(c.levels[i].dir, "memory.stat"))
	after, afterErr := c.ownBytes()
	if err := errors.Join(beforeErr, statErr, afterErr); err != nil {
		return err
	}
	rows := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		rows[name], _ = parseLimit(value) // a value that is not a number counts as 0
	}
	if i == 0 {
		c.inherited = rows["hierarchical_memory_limit"]
	}
	level := &c.levels[i]
	// A locked tmpfs file is counted twice in memory.stat, as tmpfs and as locked memory, so those two rows are not added.
	// The rows sock, kernel_stack, pagetables and slab_unreclaimable exist only in cgroup v2.
	level.pinned = max(rows[c.files.tmpfs], rows[c.files.locked]) + rows["sock"]
	kernel := rows["kernel_stack"] + rows["pagetables"] + rows["slab_unreclaimable"]
	level.others = level.pinned + kernel + max(rows[c.files.anonymous]-max(before, after), 0)
	return nil
}

// allowance combines the limits and the usage of the process's cgroup and its ancestors. It takes pinned memory (socket
// buffers, locked pages and tmpfs files) only from the process's own cgroup, because an ancestor's pinned memory may
// belong to any process below that ancestor.
func (c *cgroup) allowance() allowance {
	var least, left int64 = noLimit, noLimit
	for i, level := range c.levels {
		limit := level.limit()
		switch {
		case c.inherited == 0:
		case i == 0:
			limit = min(limit, c.inherited)
		case limit < c.inherited:
			continue // without memory.use_hierarchy, an ancestor's limit does not apply
		}
		least = min(least, limit)
		left = min(left, limit-level.others)
	}
	if least == noLimit {
		return allowance{}
	}
	return allowance{limit: least, pinned: c.levels[0].pinned, others: least - left}
}
