package backend

import "errors"

// Errors of requests that have too many others before them.
var (
	// ErrDefragmentationsWaiting says that too many callers wait for a defragmentation already.
	ErrDefragmentationsWaiting = errors.New("storeactor: too many requests for a defragmentation are waiting")
	// ErrSnapshotsOpen says that as many snapshots are being made and downloaded as may be at a time.
	ErrSnapshotsOpen = errors.New("storeactor: too many snapshots are being downloaded")
	// ErrHashesWaiting says that too many hash requests wait already.
	ErrHashesWaiting = errors.New("storeactor: too many hash requests are waiting")
)
