package start

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"
)

// A failed operation leaves the files unknown, and the member looks again. That is right for a disk that is away. But
// no look helps where the cause is the mount or a limit of this process, and a member that waits passes its liveness
// probe. So these failures end the start, as all do in etcd. They say nothing about the files, and start no repair.

// lastingAfter is how long a failure that has a passing cause too must come back at every look.
const lastingAfter = 10 * time.Second

// lastingFailure is a failure that takes an operator or a new process.
type lastingFailure struct {
	// op is the operation of the fs.PathError, or "" for any.
	op     string
	errno  syscall.Errno
	after  time.Duration
	remedy string
}

var lastingFailures = []lastingFailure{
	// From any other operation, ENODEV means a device that is away.
	{"mmap", syscall.ENODEV, 0,
		"put --data-dir on a file system that supports shared memory mappings, unlike some shared folders and FUSE mounts"},
	// Each look opens the files anew, which is enough unless the mount itself is stale.
	{"", syscall.ESTALE, lastingAfter, "mount the file system again, and restart this member or its container"},
	// Clients may hold the descriptors for a moment. ENFILE depends on other processes, and can pass at any time.
	{"", syscall.EMFILE, lastingAfter, "raise the limit on open files (ulimit -n, or LimitNOFILE in a systemd unit)"},
}

// lastingFailureOf returns the kind of a failure, or nil if it can pass by itself.
func lastingFailureOf(failure error) *lastingFailure {
	var op string
	if failed, found := errors.AsType[*fs.PathError](failure); found {
		op = failed.Op
	}
	for i, kind := range lastingFailures {
		if errors.Is(failure, kind.errno) && (kind.op == "" || kind.op == op) {
			return &lastingFailures[i]
		}
	}
	return nil
}

// failureStreak is the lasting failure that the last looks have met.
type failureStreak struct {
	kind  *lastingFailure
	since time.Time
}

// evaluate takes what has left a fact of a look unknown, or nil. It returns the refusal once that has lasted.
func (o *failureStreak) evaluate(failure error, now time.Time) error {
	if kind := lastingFailureOf(failure); kind != o.kind {
		*o = failureStreak{kind, now}
	}
	if o.kind == nil || now.Sub(o.since) < o.kind.after {
		return nil
	}
	return fmt.Errorf("this member cannot use its files: %w. That does not show damage. Keep them, and %s", failure,
		o.kind.remedy)
}
