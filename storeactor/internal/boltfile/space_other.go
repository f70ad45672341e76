//go:build !linux

package boltfile

import (
	"errors"
	"math"
	"os"
)

const canAllocate = false

// allocate is not available on these systems, so they have no reserve.
func allocate(*os.File, int64, int64) error { return errors.ErrUnsupported }

// memoryFile is not available on these systems.
func memoryFile() (*os.File, error) { return nil, errors.ErrUnsupported }

// freeBytes returns math.MaxInt64: the free space is not looked up on these systems.
func freeBytes(string, bool) int64 { return math.MaxInt64 }

// MayCompress implements dbfile.Disk.
func (f *File) MayCompress() bool { return false }
