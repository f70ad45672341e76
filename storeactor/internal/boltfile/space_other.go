//go:build !linux

package boltfile

import (
	"errors"
	"math"
	"os"
)

const canAllocate = false

// allocate is not available outside Linux, so the database holds no reserve of disk space there.
func allocate(*os.File, int64, int64) error { return errors.ErrUnsupported }

// memoryFile is not available outside Linux.
func memoryFile() (*os.File, error) { return nil, errors.ErrUnsupported }

// freeBytes returns math.MaxInt64, which means unknown: the free space is looked up only on Linux.
func freeBytes(string, bool) int64 { return math.MaxInt64 }

// MayCompress implements dbfile.Disk.
func (f *File) MayCompress() bool { return false }
