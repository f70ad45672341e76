//go:build !linux

package boltfile

import "os"

// mmapFlags is zero where the kernel has no read-ahead for mappings.
const mmapFlags = 0

// mapForReading maps nothing on these systems; the caller uses ordinary reads.
func mapForReading(*os.File, int64) (data []byte, unmap func()) { return nil, func() {} }

// syncData syncs the data of a file.
func syncData(file *os.File) error { return file.Sync() }
