package process

import (
	"os"
	"runtime"
)

// EnsureTwoProcessors raises GOMAXPROCS to 2 on a machine with one CPU, unless the operator has set it. A thread in
// fdatasync keeps its Go processor until the runtime notices, so with only one the member would wait for each sync.
func EnsureTwoProcessors() {
	if runtime.GOMAXPROCS(0) == 1 && os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(2)
	}
}
