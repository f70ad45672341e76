package start

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"
)

// After a failed file operation, the condition of the files is unknown, and the member makes another start attempt.
// That is right for a disk that is briefly unavailable. But retrying cannot help if the cause is the mount or a limit
// of this process. A waiting member also passes its liveness probe, so nothing would restart it.
//
// The failures in this file therefore end the start, as every failure does in etcd. Those that can also be temporary
// must first recur for lastingAfter. They are no evidence that the files are corrupt, so they never start a repair.

// lastingAfter is how long a failure must recur in every start attempt before it ends the start. It applies to failures
// that can also have a temporary cause.
const lastingAfter = 10 * time.Second

// lastingFailure is a kind of failed file operation that only an operator or a restart of the process can fix.
type lastingFailure struct {
	// op is the Op that the fs.PathError must have, or "" for any operation.
	op     string
	errno  syscall.Errno
	after  time.Duration
	remedy string
}

var lastingFailures = []lastingFailure{
	// Only mmap counts. From any other operation, ENODEV means that the device is unavailable, which can pass.
	{"mmap", syscall.ENODEV, 0,
		"put --data-dir on a file system that supports shared memory mappings, unlike some shared folders and FUSE mounts"},
	// Each start attempt reopens the files. That cures a stale file handle, unless the mount itself is stale.
	{"", syscall.ESTALE, lastingAfter, "mount the file system again, and restart this member or its container"},
	// EMFILE can be brief, while clients' connections use up the descriptors. ENFILE is not listed, because it depends on
	// other processes, and can pass at any time.
	{"", syscall.EMFILE, lastingAfter, "raise the limit on open files (ulimit -n, or LimitNOFILE in a systemd unit)"},
}

// lastingFailureOf returns the entry of lastingFailures that matches failure, or nil if the failure can pass by itself.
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

// failureStreak records which kind of lasting failure the latest start attempts have all met, and since when.
type failureStreak struct {
	kind  *lastingFailure
	since time.Time
}

// evaluate takes the error for which a start attempt would wait, or nil. The table lastingFailures lists the errors
// that retrying cannot fix, such as a stale mount. Once the same one of those has recurred for long enough, evaluate
// returns the error that ends the start. Until then it returns nil.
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
