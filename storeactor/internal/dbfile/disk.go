package dbfile

import (
	"context"
	"math"
)

// Disk is what a File offers in addition if it lies on a file system.
type Disk interface {
	// DiskFree returns the free space, or math.MaxInt64 if that is unknown. Any goroutine may call it.
	DiskFree() int64
	// MayCompress reports whether there are signs that the file system compresses the database.
	MayCompress() bool

	// HoldReserve takes CopyReserveBytes and ReserveBytes, or as much of them as the disk has.
	HoldReserve()
	// ReleaseReserve returns all but CopyReserveBytes to the disk.
	ReleaseReserve()
	// ReleaseReserveForCopy returns all of the space to the disk.
	ReleaseReserveForCopy()
	// DiskObtainable returns the most that this process could write: the free space, the reserve, and what the file
	// system keeps for root. Any goroutine may call it.
	DiskObtainable() int64

	// Hold keeps the database open and locked until release is called. A Close in between revokes the views and refuses
	// new transactions, but does not wait: the last release completes it. After Close, Hold does nothing.
	// Jobs hold the database, because a stop that times out leaves them behind.
	Hold() (release func())

	// A File leaves two slow tasks to its owner: closing a replaced database, and freeing a large unlinked file in steps.
	// Without an owner such files are closed at once.
	// OnReclaim sets the owner, or with nil removes it. Any goroutine may call due, once for each task; it must not wait.
	OnReclaim(due func())
	// Reclaim runs one task, if one waits. When ctx ends, it frees the rest at once. Close runs the tasks that still wait,
	// and waits for those that run.
	Reclaim(ctx context.Context)
}

// DiskOf returns the Disk of a database. For one that is on no disk, it has unlimited space and does nothing.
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
