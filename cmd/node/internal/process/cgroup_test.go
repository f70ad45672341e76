package process

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	version1Mount = "40 36 0:36 %s /sys/fs/cgroup/memory rw,relatime shared:9 - cgroup cgroup rw,memory\n"
	version2Mount = "30 24 0:26 %s /sys/fs/cgroup rw,nosuid - cgroup2 cgroup2 rw,nsdelegate\n"
	otherMounts   = "24 1 8:1 / / rw - ext4 /dev/sda1 rw\n37 36 0:33 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n"
	version1None  = "9223372036854771712"
)

// machineFiles are the files of a machine on which this process holds 10 MiB. Paths without proc/ are cgroups'.
type machineFiles struct {
	files fstest.MapFS
	// failing makes the files with that ending fail.
	failing string
	failure error
}

func newMachineFiles(membership, mount, top string, files map[string]string) *machineFiles {
	m := &machineFiles{files: fstest.MapFS{}}
	pages := mebibyte / os.Getpagesize()
	m.write("proc/self/statm", fmt.Sprint(900*pages, 25*pages, 15*pages, 1, 0, 1, 0))
	m.write("proc/self/cgroup", membership)
	m.write("proc/self/mountinfo", otherMounts+fmt.Sprintf(mount, top))
	for name, text := range files {
		m.write(name, text)
	}
	return m
}

func (m *machineFiles) write(name, text string) {
	if !strings.HasPrefix(name, "proc/") {
		name = "sys/fs/cgroup/" + name
	}
	m.files[name] = &fstest.MapFile{Data: []byte(text + "\n")}
}

func (m *machineFiles) Open(name string) (fs.File, error) {
	if m.failure != nil && strings.HasSuffix(name, m.failing) {
		return nil, m.failure
	}
	return m.files.Open(name)
}

func mib(n int64) string { return fmt.Sprint(n * mebibyte) }

func statOf(rows map[string]int64) (text string) {
	for name, size := range rows {
		text += name + " " + mib(size) + "\n"
	}
	return text
}

func wantAllowance(t *testing.T, when string, c *cgroup, limit, others int64) {
	t.Helper()
	if got := c.allowance(); got.limit != limit*mebibyte || got.others != others*mebibyte {
		t.Errorf("%s: %+v, want %d MiB of which others hold %d", when, got, limit, others)
	}
}

func TestCgroup_Allowance(t *testing.T) {
	// The kernel lists whole huge pages as inactive, of which the process has returned most.
	alone := statOf(map[string]int64{"anon": 10, "inactive_anon": 70, "active_file": 90})
	for name, c := range map[string]struct {
		membership, mount, top string
		files                  map[string]string
		limit, others          int64
	}{
		"2: no limit": {"0::/a", version2Mount, "/", map[string]string{"a/memory.max": "max", "a/memory.stat": alone}, 0, 0},
		"2: a container's namespace": {"0::/", version2Mount, "/",
			map[string]string{"memory.max": mib(256), "memory.high": "max", "memory.stat": alone}, 256, 0},
		"2: memory.high of an ancestor": {"0::/a/b", version2Mount, "/", map[string]string{"a/memory.high": mib(200),
			"a/memory.stat": alone, "a/b/memory.max": mib(256), "a/b/memory.stat": alone, "a/b/c/memory.max": "1"}, 200, 0},
		"2: a tmpfs, sockets and the kernel": {"0::/", version2Mount, "/", map[string]string{"memory.max": mib(256),
			"memory.stat": statOf(map[string]int64{"anon": 10, "shmem": 32, "file": 92, "active_anon": 30,
				"inactive_anon": 12, "unevictable": 64, "active_file": 60, "sock": 16, "kernel": 55, "kernel_stack": 1,
				"pagetables": 2, "slab": 52, "slab_unreclaimable": 4, "slab_reclaimable": 48})}, 256, 87},
		"2: a pod whose other container fills it": {"0::/pod/c", version2Mount, "/", map[string]string{
			"pod/memory.max": mib(512), "pod/memory.stat": statOf(map[string]int64{"anon": 410}),
			"pod/c/memory.max": mib(256), "pod/c/memory.stat": alone}, 256, 144},
		"2: a mount of the own cgroup": {"0::/my pod/c", version2Mount, `/my\040pod/c`,
			map[string]string{"memory.max": mib(256), "memory.stat": alone}, 256, 0},
		"1: no limit": {"4:memory:/a\n0::/", version1Mount, "/", map[string]string{
			"memory/a/memory.limit_in_bytes": version1None,
			"memory/a/memory.stat":           "hierarchical_memory_limit " + version1None}, 0, 0},
		"1: another process": {"0::/\n4:cpu,memory:/docker/c", version1Mount, "/docker/c", map[string]string{
			"memory/memory.limit_in_bytes": mib(256), "memory/memory.stat": statOf(map[string]int64{"total_rss": 50,
				"total_inactive_anon": 80, "total_active_file": 90, "hierarchical_memory_limit": 256})}, 256, 40},
		"1: an ancestor that is not mounted": {"4:memory:/pod/c", version1Mount, "/pod/c", map[string]string{
			"memory/memory.limit_in_bytes": version1None,
			"memory/memory.stat":           statOf(map[string]int64{"hierarchical_memory_limit": 128})}, 128, 0},
		"1: an ancestor without use_hierarchy": {"4:memory:/a/b", version1Mount, "/", map[string]string{
			"memory/a/memory.limit_in_bytes": mib(64), "memory/a/memory.stat": "",
			"memory/a/b/memory.limit_in_bytes": mib(256),
			"memory/a/b/memory.stat":           statOf(map[string]int64{"hierarchical_memory_limit": 256})}, 256, 0},
	} {
		group := cgroupUnder(newMachineFiles(c.membership, c.mount, c.top, c.files))
		if err := group.read(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		wantAllowance(t, name, group, c.limit, c.others)
	}
}

func TestCgroup_OutsideTheMountHasNoLimit(t *testing.T) {
	for own, top := range map[string]string{"/../other": "/", "/pod2": "/pod"} {
		group := cgroupUnder(newMachineFiles("0::"+own, version2Mount, top, map[string]string{"memory.max": mib(64)}))
		if group.read() == nil {
			t.Errorf("%s under %s: no error", own, top)
		}
		wantAllowance(t, own, group, 0, 0)
	}
}

func serviceFiles() *machineFiles {
	return newMachineFiles("0::/a", version2Mount, "/", map[string]string{"a/cgroup.controllers": "cpu memory",
		"a/memory.max": mib(256), "a/memory.stat": statOf(map[string]int64{"anon": 30})})
}

func TestCgroup_AFileThatCannotBeReadChangesNothing(t *testing.T) {
	for _, file := range []string{"", "memory.max", "memory.stat", "statm", "self/cgroup", "mountinfo"} {
		for _, failure := range []error{fs.ErrNotExist, fs.ErrPermission} {
			files := serviceFiles()
			group := cgroupUnder(files)
			_ = group.read()
			files.failing = file
			files.failure = failure
			_ = group.read()
			wantAllowance(t, fmt.Sprint(file, ": ", failure), group, 256, 20)
		}
	}
}

func TestCgroup_FollowsChanges(t *testing.T) {
	files := serviceFiles()
	group := cgroupUnder(files)
	step := func(what, file, text string, limit, others int64) {
		t.Helper()
		files.write(file, text)
		_ = group.read()
		wantAllowance(t, what, group, limit, others)
	}
	step("raised", "a/memory.max", mib(512), 512, 20)
	step("an empty file", "a/memory.max", "", 512, 20)
	step("the other process has ended", "a/memory.stat", "anon 1", 512, 0)
	step("lifted", "a/memory.max", "max", 0, 0)
	step("set again", "a/memory.max", mib(128), 128, 0)
	delete(files.files, "sys/fs/cgroup/a/memory.max")
	step("the controller is off", "a/cgroup.controllers", "cpu", 0, 0)
	files.write("b/memory.max", mib(300))
	step("moved", "proc/self/cgroup", "0::/b", 300, 0)
}

func TestCgroup_OnlyTheOwnFilesAndSocketsArePinned(t *testing.T) {
	group := cgroupUnder(newMachineFiles("0::/slice/a", version2Mount, "/", map[string]string{
		"slice/memory.max":    mib(512),
		"slice/memory.stat":   statOf(map[string]int64{"anon": 210, "shmem": 120, "sock": 50}),
		"slice/a/memory.stat": statOf(map[string]int64{"anon": 110, "shmem": 20, "sock": 5}),
	}))
	err := group.read()
	want := allowance{limit: 512 * mebibyte, pinned: 25 * mebibyte, others: 370 * mebibyte}
	if got := group.allowance(); got != want || err != nil {
		t.Errorf("%+v, want %+v: %v", got, want, err)
	}
}
