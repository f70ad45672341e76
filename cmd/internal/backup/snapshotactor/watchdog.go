package snapshotactor

import (
	"errors"
	"fmt"
	"time"
)

const (
	// StallTimeout must cover the check of the largest database, which reports no progress.
	StallTimeout = 15 * time.Minute
	// CheckInterval separates two calls of AbortReason, and so bounds how long a Snapshot stays on a full disk.
	CheckInterval = 250 * time.Millisecond
)

var errDiskFull = errors.New("the member's disk is full, and writes need the space that a backup takes")

// AbortReason returns why a scheduled or continuous backup must release its Snapshot, which takes space on the member's
// disk, or nil.
func AbortReason(diskFull bool, sinceProgress time.Duration) error {
	switch {
	case diskFull:
		return errDiskFull
	case sinceProgress >= StallTimeout:
		return fmt.Errorf("no progress for %v", StallTimeout)
	}
	return nil
}
