package meter

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// KernelThreads holds the CPU time of each of the kernel's own threads, by its ID. They do part of every sync.
type KernelThreads map[string]time.Duration

// ReadKernelThreads finds none in a container, which does not see them.
func ReadKernelThreads() KernelThreads {
	threads := KernelThreads{}
	if name, _ := os.ReadFile("/proc/2/comm"); string(name) != "kthreadd\n" {
		return threads
	}
	children, _ := os.ReadFile("/proc/2/task/2/children")
	for id := range strings.FieldsSeq(string(children)) {
		text, _ := os.ReadFile("/proc/" + id + "/schedstat") // the thread may have ended
		var ran time.Duration
		if _, err := fmt.Sscan(string(text), &ran); err == nil {
			threads[id] = ran
		}
	}
	return threads
}

// Since sums what the threads have used since an earlier reading.
func (k KernelThreads) Since(earlier KernelThreads) (sum time.Duration) {
	for id, ran := range k {
		sum += ran - earlier[id]
	}
	return sum
}
