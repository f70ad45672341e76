package dbfile

import (
	"io"
	"math"

	"troupe/proto"
)

// ReserveBytes is the disk space that a database keeps back for the day its disk is full.
const ReserveBytes = 4 << 20

// CopyReserveBytes is kept back in addition, for the copy of a defragmentation. Commits may take all of ReserveBytes
// for good, and only a defragmentation returns space to the disk.
const CopyReserveBytes = 1 << 20

// Reserver is a File that can keep disk space back from its commits, and from other files.
type Reserver interface {
	// HoldReserve takes CopyReserveBytes and ReserveBytes, or as much of them as the disk has.
	HoldReserve()
	// ReleaseReserve returns all but CopyReserveBytes to the disk.
	ReleaseReserve()
	// ReleaseReserveForCopy returns all of the space to the disk.
	ReleaseReserveForCopy()
	// DiskObtainable returns the most that this process could write: the free space, the reserve, and what the file
	// system keeps for root. Any goroutine may call it.
	DiskObtainable() int64
}

// Extendable is a view that can be read as a database file which also holds later writes.
type Extendable interface {
	// ImageWith is Copyable.Image as it would be after a commit of the writes. It needs no disk space, and memory for the
	// writes. In the key bucket they may only append.
	ImageWith(writes []proto.BucketWrite) (*io.SectionReader, error)
}

// DiskFree returns the free space on the disk of a database, or math.MaxInt64 if it is on none or that is unknown.
func DiskFree(file File) int64 {
	if onDisk, ok := file.(interface{ DiskFree() int64 }); ok {
		return onDisk.DiskFree()
	}
	return math.MaxInt64
}

// MayCompress reports whether there are signs that the file system of a database compresses it.
func MayCompress(file File) bool {
	onDisk, ok := file.(interface{ MayCompress() bool })
	return ok && onDisk.MayCompress()
}

// ReserveOf returns the reserve of a database. For one that is on no disk, it does nothing.
func ReserveOf(file File) Reserver {
	if r, ok := file.(Reserver); ok {
		return r
	}
	return noReserve{file}
}

type noReserve struct{ file File }

func (noReserve) HoldReserve()            {}
func (noReserve) ReleaseReserve()         {}
func (noReserve) ReleaseReserveForCopy()  {}
func (n noReserve) DiskObtainable() int64 { return DiskFree(n.file) }
