package backend

import "errors"

// Errors for a request that is rejected because too many requests of its kind are already in progress.
var (
	// ErrDefragmentationsWaiting means that too many callers are already waiting for a defragmentation.
	ErrDefragmentationsWaiting = errors.New("storeactor: too many requests for a defragmentation are waiting")
	// ErrSnapshotsOpen means that the maximum number of snapshots is already being made or downloaded.
	ErrSnapshotsOpen = errors.New("storeactor: too many snapshots are being downloaded")
	// ErrHashesWaiting means that too many hash requests are already waiting.
	ErrHashesWaiting = errors.New("storeactor: too many hash requests are waiting")
)
