package meter

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Scheduling is what the kernel's scheduler has counted for a process.
type Scheduling struct {
	// CPU is exact to the nanosecond, unlike CPUTime, which is too coarse for an idle server.
	CPU time.Duration
	// Switches counts how often a thread was given a processor.
	Switches int64
}

// Scheduled sums the counts of a process's threads. It leaves out threads that have ended, which Go's seldom do.
func Scheduled(pid int) (Scheduling, error) {
	tasks := fmt.Sprintf("/proc/%d/task", pid)
	threads, err := os.ReadDir(tasks)
	if err != nil {
		return Scheduling{}, err
	}
	var sum Scheduling
	for _, thread := range threads {
		path := filepath.Join(tasks, thread.Name(), "schedstat")
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return Scheduling{}, err
		}
		var ran, waited, switches int64
		if _, err := fmt.Sscan(string(text), &ran, &waited, &switches); err != nil {
			return Scheduling{}, fmt.Errorf("%s: %w", path, err)
		}
		sum.CPU += time.Duration(ran)
		sum.Switches += switches
	}
	if sum.Switches == 0 {
		return Scheduling{}, fmt.Errorf("%s: this kernel keeps no scheduler statistics", tasks)
	}
	return sum, nil
}
