package dbfile

import "math"

// DiskFree returns the free space on the disk of a database, or math.MaxInt64 if it is on none or that is unknown.
func DiskFree(file File) int64 {
	if onDisk, ok := file.(interface{ DiskFree() int64 }); ok {
		return onDisk.DiskFree()
	}
	return math.MaxInt64
}
