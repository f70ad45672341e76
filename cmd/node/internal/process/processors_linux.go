package process

import (
	"os"

	"golang.org/x/sys/unix"
)

// allowedCPUs returns on how many CPUs the process may run now, or 0 if that is unknown.
func allowedCPUs() int {
	var set unix.CPUSet
	if unix.SchedGetaffinity(os.Getpid(), &set) != nil {
		return 0
	}
	return set.Count()
}
