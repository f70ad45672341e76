//go:build long

package sweep

import (
	"path/filepath"
	"strings"
	"sync"
	"time"

	"troupe/integration/harness"
)

// outage says which operations fail after the chosen one.
type outage string

const (
	once   outage = "once"
	moment outage = "moment"
)

// momentLength outlasts a waiting member's first new look, and a supervisor's restart.
const momentLength = 300 * time.Millisecond

// fault fails the nth operation under a directory. It counts through all processes of one case.
type fault struct {
	root   string
	nth    int
	length outage
	// observe, if set, is called before each operation that follows the first failure.
	observe func()

	mu       sync.Mutex
	seen     int
	failed   harness.FileOperation
	failedAt time.Time
	over     bool
}

// decide is a harness.FileFaults.
func (f *fault) decide(o harness.FileOperation) (fail bool) {
	if o.Path != f.root && !strings.HasPrefix(o.Path, f.root+string(filepath.Separator)) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.over {
		return false
	}
	f.seen++
	switch {
	case f.seen < f.nth:
		return false
	case f.seen == f.nth:
		f.failed = o
		f.failedAt = time.Now()
		return true
	}
	if f.observe != nil {
		f.observe()
	}
	return f.length == moment && time.Since(f.failedAt) < momentLength
}

// end lets all further operations pass.
func (f *fault) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.over = true
}

func (f *fault) struck() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.seen >= f.nth
}

func (f *fault) firstFailure() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Replace(f.failed.String(), f.root, "DIR", 1)
}
