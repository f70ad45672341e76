package dbfile

import (
	"context"
	"math"
)

// Disk has the additional methods of a File that is stored on a file system.
type Disk interface {
	// DiskFree returns the free disk space in bytes, or math.MaxInt64 if that is unknown. Any goroutine may call it.
	DiskFree() int64
	// MayCompress reports whether there are signs that the file system compresses the database.
	MayCompress() bool

	// HoldReserve allocates CopyReserveBytes plus ReserveBytes of disk space as a reserve for a full disk. If the disk has
	// less free space, HoldReserve allocates as much as it can.
	HoldReserve()
	// ReleaseReserve frees the reserved disk space, except for CopyReserveBytes.
	ReleaseReserve()
	// ReleaseReserveForCopy frees all reserved disk space, for the copy that a defragmentation makes.
	ReleaseReserveForCopy()
	// DiskObtainable returns the most bytes that this process could still write to the disk. That is the free space plus
	// the space that HoldReserve has allocated for a full disk. For a process that runs as root, it includes the blocks
	// that the file system keeps for root. Any goroutine may call it.
	DiskObtainable() int64

	// Hold keeps the database open and locked until the returned function is called. The backend's jobs use Hold, because
	// they keep running if the backend's stop times out.
	//
	// If Close is called during a hold, it revokes the views and rejects new transactions, but returns without waiting.
	// The release of the last hold then closes the database. After Close, Hold does nothing.
	Hold() (release func())

	// OnReclaim registers the callback due, through which the File hands two slow tasks to its owner: closing a database
	// that was replaced, and freeing a large unlinked file in steps. The File calls due once for each task, from any
	// goroutine, and the owner then calls Reclaim. due must not block. A nil due removes the callback. Without a callback,
	// the File closes such files at once.
	OnReclaim(due func())
	// Reclaim runs one of the tasks that were announced through OnReclaim, if a task is waiting. If ctx ends meanwhile,
	// the task frees the rest of its file at once. Close runs the tasks that are still waiting, and waits for the running
	// tasks.
	Reclaim(ctx context.Context)
}

// DiskOf returns the Disk methods of a database. If the database is not on a disk, the result reports unlimited space,
// and its other methods do nothing.
func DiskOf(file File) Disk {
	if d, ok := file.(Disk); ok {
		return d
	}
	return noDisk{}
}

type noDisk struct{}

func (noDisk) DiskFree() int64         { return math.MaxInt64 }
func (noDisk) DiskObtainable() int64   { return math.MaxInt64 }
func (noDisk) MayCompress() bool       { return false }
func (noDisk) HoldReserve()            {}
func (noDisk) ReleaseReserve()         {}
func (noDisk) ReleaseReserveForCopy()  {}
func (noDisk) Hold() func()            { return func() {} }
func (noDisk) OnReclaim(func())        {}
func (noDisk) Reclaim(context.Context) {}
