//go:build !linux

package storeactor

import "os"

// boltMmapFlags is zero where the kernel has no read-ahead for mappings.
const boltMmapFlags = 0

// mapForReading maps nothing on these systems; the caller uses ordinary reads.
func mapForReading(*os.File, int64) (data []byte, unmap func()) { return nil, func() {} }
