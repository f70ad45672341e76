//go:build !unix

package guard

import (
	"fmt"
	"os"
	"time"
)

func sharedClock() time.Duration { return time.Duration(time.Now().UnixNano()) }

// Main refuses to start a command whose children it could not end.
func Main([]string) int {
	fmt.Fprintln(os.Stderr, "Error: a command under a lock needs Linux or macOS; on Windows, use WSL 2")
	return 1
}
