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

// testCgroupVariable is an environment variable with the path of a directory that the member reads in place of its
// cgroup v2. It lets tests set and change a memory limit without being root.
const testCgroupVariable = "TEST_TROUPE_CGROUP"

var errCgroupNotMounted = errors.New("the memory cgroup of this process is not mounted")

// ownCgroup returns a reader for the cgroup of this process. It reads no file yet.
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

// locate finds the directories of the process's cgroup and its ancestors. It updates them if the process has been moved
// to another cgroup.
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

// memoryMembership parses the content of /proc/self/cgroup. It returns the file names for the cgroup version that
// controls memory, or nil if there is none, and the path of the process's cgroup in that hierarchy. On a system with
// both versions, v1 is chosen if the memory controller is listed there.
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

// mountedLevels parses the content of /proc/self/mountinfo, and returns the directories of the cgroup own and of its
// visible ancestors. If several mounts contain the cgroup, it uses the mount that shows the most ancestors. If no mount
// does, it returns nil. In a container, the root of the mount is often the container's own cgroup, as in this line of
// mountinfo:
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
		if len(levels) >= len(most) { // on a tie the later mount wins, because it hides the earlier one
			most = levels
		}
	}
	return most
}

// levelsOf returns one level for the cgroup directory point/below, and one for each of its parents up to the mount
// point.
func levelsOf(point, below string) (levels []cgroupLevel) {
	for dir := path.Join(point, below); ; dir = path.Dir(dir) {
		levels = append(levels, cgroupLevel{dir: dir, limits: [2]int64{noLimit, noLimit}})
		if dir == point || dir == "." {
			return levels
		}
	}
}
