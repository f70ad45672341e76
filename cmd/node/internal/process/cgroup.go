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
	// limit is the cgroup's limit, and others what it holds that this process cannot free.
	limit, others int64
}

func (a allowance) available() int64 { return a.limit - a.others }

// cgroupFiles names the facts in one version of cgroups.
type cgroupFiles struct {
	// limits are the files with a limit.
	limits []string
	// unfreeable are the rows of memory.stat that the kernel cannot drop to make space. The lists of anonymous pages
	// include the files of a tmpfs, and the unevictable list has what is locked.
	unfreeable []string
}

var (
	// Version 1 does not charge sockets to the limit. It does charge kernel memory, but reports that in one sum with the
	// caches of directories and inodes, which the kernel drops. So the tenth that the member leaves free must cover it.
	version1 = &cgroupFiles{
		limits:     []string{"memory.limit_in_bytes"},
		unfreeable: []string{"total_active_anon", "total_inactive_anon", "total_unevictable"},
	}
	// Above memory.high, the kernel all but stops a process that has no swap.
	version2 = &cgroupFiles{
		limits: []string{"memory.max", "memory.high"},
		unfreeable: []string{"active_anon", "inactive_anon", "unevictable", "sock", "kernel_stack", "pagetables", "percpu",
			"vmalloc", "slab_unreclaimable"},
	}
)

// cgroupLevel is the process's cgroup or one of its ancestors.
type cgroupLevel struct {
	dir string
	// limits has the last value that was read from each of cgroupFiles.limits.
	limits [2]int64
	others int64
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
		if c.levels[i].limit() != noLimit || i == 0 && c.files == version1 {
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
	var held int64
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		bytes, err := parseLimit(value)
		switch {
		case err != nil:
		case name == "hierarchical_memory_limit" && i == 0:
			c.inherited = bytes
		case slices.Contains(c.files.unfreeable, name):
			held += bytes
		}
	}
	c.levels[i].others = max(held-max(before, after), 0)
	return nil
}

// allowance returns that of the level which leaves least.
func (c *cgroup) allowance() (least allowance) {
	for i, level := range c.levels {
		a := allowance{limit: level.limit(), others: level.others}
		switch {
		case c.inherited == 0:
		case i == 0:
			a.limit = min(a.limit, c.inherited)
		case a.limit < c.inherited:
			continue // without memory.use_hierarchy, an ancestor's limit does not apply
		}
		if a.limit != noLimit && (least.limit == 0 || a.available() < least.available()) {
			least = a
		}
	}
	return least
}
