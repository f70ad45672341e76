package process

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// The sources of a memory limit, as the log names them.
const (
	fromGo        = "GOMEMLIMIT"
	fromContainer = "cgroup"
	fromMachine   = "machine"
)

// MemoryLimit is the memory that the process may use.
type MemoryLimit struct {
	// Bytes is math.MaxInt64 if nothing is known.
	Bytes  int64
	source string
	// enforced is what the container and the machine allow. Passing GOMEMLIMIT kills nobody.
	enforced int64

	container    uint64 // 0 without a limit
	containerErr error
}

// FindMemoryLimit returns the least of Go's own limit and the usable parts of the container's and the machine's memory.
func FindMemoryLimit(containerLimit memlimit.Provider) MemoryLimit {
	limit := MemoryLimit{Bytes: debug.SetMemoryLimit(-1), source: fromGo, enforced: math.MaxInt64}
	container, err := containerLimit()
	if err == nil {
		limit.container = container
		limit.lower(fromContainer, container)
	} else if !errors.Is(err, memlimit.ErrNoLimit) {
		limit.containerErr = err
	}
	machine, err := memlimit.FromSystem()
	if err == nil {
		limit.lower(fromMachine, machine)
	}
	return limit
}

// cacheShare is the part of a container or machine that the process and its database's pages may fill together.
const cacheShare = 0.95

// LeftForCache returns the memory that the process now leaves to the page cache. GOMEMLIMIT does not bound that.
func (l *MemoryLimit) LeftForCache() int64 {
	if l.enforced == math.MaxInt64 {
		return l.enforced
	}
	m := newMeter().read()
	return int64(float64(l.enforced)/memoryLimitShare*cacheShare) - m.inUse() - m.free
}

// ShareProcess lowers the limit for a member whose host program controls the garbage collector. Unless that has a
// limit too, it lets the heap grow to twice what is in use.
func (l *MemoryLimit) ShareProcess() {
	if l.source != fromGo {
		l.Bytes /= 2
		l.enforced /= 2
	}
}

func (l *MemoryLimit) lower(source string, bytes uint64) {
	usable := float64(bytes) * memoryLimitShare
	if usable < float64(l.enforced) {
		l.enforced = int64(usable)
	}
	if usable < float64(l.Bytes) {
		l.Bytes = int64(usable)
		l.source = source
	}
}

// CgroupLimit is the memlimit.Provider for this process. It also obeys memory.high, above which the kernel all but
// stops a process that has no swap.
func CgroupLimit() (uint64, error) {
	hard, err := memlimit.FromCgroup()
	high := memoryHigh(os.DirFS("/"))
	if high != math.MaxUint64 && (err != nil || high < hard) {
		return high, nil
	}
	return hard, err
}

// memoryHigh returns the least memory.high of the process's version 2 cgroup and its ancestors, or math.MaxUint64.
func memoryHigh(root fs.FS) uint64 {
	least := uint64(math.MaxUint64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // without the file there is no cgroup
	for line := range strings.Lines(string(groups)) {
		own, isVersion2 := strings.CutPrefix(strings.TrimSpace(line), "0::")
		if !isVersion2 {
			continue
		}
		dir := "sys/fs/cgroup"
		for name := range strings.SplitSeq(own, "/") {
			dir = path.Join(dir, name)
			text, _ := fs.ReadFile(root, path.Join(dir, "memory.high"))
			high, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
			if err == nil { // otherwise it is missing, or "max"
				least = min(least, high)
			}
		}
	}
	return least
}
