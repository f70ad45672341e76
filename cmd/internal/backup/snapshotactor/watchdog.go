package snapshotactor

import (
	"errors"
	"fmt"
	"time"
)

const (
	// StallTimeout is how long a backup may go without progress before it is aborted. It must be long enough to check the
	// largest database, because that check reports no progress.
	StallTimeout = 15 * time.Minute
	// CheckInterval is the time between two calls of AbortReason. It limits how long a Snapshot keeps its space after the
	// disk has become full.
	CheckInterval = 250 * time.Millisecond
)

var errDiskFull = errors.New("the member's disk is full, and writes need the space that a backup takes")

// AbortReason returns an error if a scheduled or continuous backup must be aborted, because the member's disk is full
// or the backup has stalled. The caller must then release its Snapshot, which takes space on the member's disk.
func AbortReason(diskFull bool, sinceProgress time.Duration) error {
	switch {
	case diskFull:
		return errDiskFull
	case sinceProgress >= StallTimeout:
		return fmt.Errorf("no progress for %v", StallTimeout)
	}
	return nil
}
