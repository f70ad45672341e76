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

// noLimit stands for "max". Version 1 writes the same number, rounded down to whole pages.
const noLimit = math.MaxInt64

// allowance is what a cgroup allows this process. In the zero value there is no limit.
type allowance struct {
	// limit is the least limit of the cgroup and its ancestors.
	limit int64
	// pinned is what the process's own cgroup holds in sockets, locked pages and files of a tmpfs.
	pinned int64
	// others is how much of the limit is taken by anything but this process's heap. The kernel may swap that out.
	others int64
}

// cgroupFiles names the facts in one version of cgroups.
type cgroupFiles struct {
	// limits are the files with a limit.
	limits []string
	// anonymous, tmpfs and locked are rows of memory.stat. The rows active_anon and inactive_anon would not do: they
	// count a whole huge page of which Go has returned a part.
	anonymous, tmpfs, locked string
}

var (
	version1 = &cgroupFiles{
		limits:    []string{"memory.limit_in_bytes"},
		anonymous: "total_rss", tmpfs: "total_shmem", locked: "total_unevictable",
	}
	// Above memory.high, the kernel all but stops a process that has no swap.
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
	// fixed says that the levels do not come from /proc/self/cgroup. Otherwise membership is the text that they came from.
	fixed      bool
	membership string
	files      *cgroupFiles
	// levels begins with the process's own cgroup. It is empty without one.
	levels []cgroupLevel
	// inherited is the least limit of all ancestors in version 1, also of those that a container cannot see.
	inherited int64
	// ownBytes returns the anonymous memory of this process.
	ownBytes func() (int64, error)
}

// read renews all facts. It returns why some could not be read.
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

// readLimits renews the limits alone, which costs the kernel much less than to add up the use.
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

// readLimit returns last if it cannot tell.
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

// lacksController reports whether the memory controller is confirmed to be off, which removes its files.
func (c *cgroup) lacksController(dir string) bool {
	text, err := fs.ReadFile(c.root, path.Join(dir, "cgroup.controllers"))
	return err == nil && !slices.Contains(strings.Fields(string(text)), "memory")
}

// readUse finds what a level holds beside this process. The process grows or shrinks meanwhile, so the greater of two
// readings counts as its own.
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
		rows[name], _ = parseLimit(value) // what is no number counts as 0
	}
	if i == 0 {
		c.inherited = rows["hierarchical_memory_limit"]
	}
	level := &c.levels[i]
	// A locked file of a tmpfs is in both rows. Only version 2 has the rows that are named here.
	level.pinned = max(rows[c.files.tmpfs], rows[c.files.locked]) + rows["sock"]
	kernel := rows["kernel_stack"] + rows["pagetables"] + rows["slab_unreclaimable"]
	level.others = level.pinned + kernel + max(rows[c.files.anonymous]-max(before, after), 0)
	return nil
}

// allowance combines the levels. What an ancestor has pinned may belong to any process below it.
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
