package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// testCgroupVariable names a directory that stands in for a cgroup of version 2. It lets tests set and change a limit
// without root.
const testCgroupVariable = "TEST_TROUPE_CGROUP"

var errCgroupNotMounted = errors.New("the memory cgroup of this process is not mounted")

// ownCgroup returns the cgroup of this process, of which nothing has been read yet.
func ownCgroup() *cgroup {
	c := cgroupUnder(os.DirFS("/"))
	dir := os.Getenv(testCgroupVariable)
	if dir == "" {
		return c
	}
	c.root = os.DirFS(dir)
	c.fixed = true
	c.files = version2
	c.levels = levelsOf(".", "")
	return c
}

// cgroupUnder returns the cgroup that the files under proc/self describe.
func cgroupUnder(root fs.FS) *cgroup {
	return &cgroup{root: root, ownBytes: func() (int64, error) {
		text, err := fs.ReadFile(root, "proc/self/statm")
		if err != nil {
			return 0, err
		}
		var size, resident, ofFiles int64
		_, err = fmt.Sscan(string(text), &size, &resident, &ofFiles)
		return (resident - ofFiles) * int64(os.Getpagesize()), err
	}}
}

// locate finds the directories of the cgroup, and does so again when the process has been moved to another.
func (c *cgroup) locate() error {
	if c.fixed {
		return nil
	}
	membership, err := fs.ReadFile(c.root, "proc/self/cgroup")
	if errors.Is(err, fs.ErrNotExist) {
		return nil // this system has no cgroups
	}
	if err != nil || string(membership) == c.membership {
		return err
	}
	files, own := memoryMembership(string(membership))
	if files == nil {
		return nil
	}
	mounts, err := fs.ReadFile(c.root, "proc/self/mountinfo")
	if err != nil {
		return err
	}
	c.membership = string(membership)
	levels := mountedLevels(string(mounts), files, own)
	if levels == nil {
		return errCgroupNotMounted
	}
	if len(c.levels) == 0 || c.levels[0].dir != levels[0].dir {
		c.files = files
		c.levels = levels
		c.inherited = 0
	}
	return nil
}

// memoryMembership returns the version that controls memory, or nil, and the path of the process's cgroup in it. A
// system with both versions lists the memory controller under version 1 if it uses it there.
func memoryMembership(membership string) (files *cgroupFiles, own string) {
	for line := range strings.Lines(membership) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		switch {
		case len(fields) < 3:
		case listsMemory(fields[1]):
			return version1, fields[2]
		case fields[0] == "0":
			files, own = version2, fields[2]
		}
	}
	return files, own
}

func listsMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

// mountEscapes undoes the escapes of paths in mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mountedLevels returns the levels of the mount that shows most ancestors, or nil. A container's mount often begins at
// its own cgroup. A line of mountinfo looks like this:
//
//	40 36 0:36 /docker/4f1c /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory
func mountedLevels(mounts string, files *cgroupFiles, own string) (most []cgroupLevel) {
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(system) < 3 {
			continue
		}
		isVersion1 := system[0] == "cgroup" && listsMemory(system[2])
		if files == version1 && !isVersion1 || files == version2 && system[0] != "cgroup2" {
			continue
		}
		top := strings.TrimSuffix(mountEscapes.Replace(mount[3]), "/")
		below, inside := strings.CutPrefix(own+"/", top+"/")
		if !inside || strings.HasPrefix(below, "../") {
			continue
		}
		levels := levelsOf(path.Join(".", mountEscapes.Replace(mount[4])), below)
		if len(levels) >= len(most) { // a later mount covers an earlier one
			most = levels
		}
	}
	return most
}

// levelsOf returns the levels from a cgroup below a mount point up to that.
func levelsOf(point, below string) (levels []cgroupLevel) {
	for dir := path.Join(point, below); ; dir = path.Dir(dir) {
		levels = append(levels, cgroupLevel{dir: dir, limits: [2]int64{noLimit, noLimit}})
		if dir == point || dir == "." {
			return levels
		}
	}
}
