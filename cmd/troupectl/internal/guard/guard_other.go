//go:build !unix

package guard

import (
	"fmt"
	"os"
	"time"
)

func sharedClock() time.Duration { return time.Duration(time.Now().UnixNano()) }

// Main fails on this platform, because the guard could not kill the command's children here.
func Main([]string) int {
	fmt.Fprintln(os.Stderr, "Error: a command under a lock needs Linux or macOS; on Windows, use WSL 2")
	return 1
}
