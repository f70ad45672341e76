package disk

import "math"

// FreeBytes returns how much may still be written to the file system of dir. It is math.MaxInt64 unless d has a method
// FreeBytes(dir string) int64 that knows better.
func FreeBytes(d Disk, dir string) int64 {
	if m, ok := d.(interface{ FreeBytes(dir string) int64 }); ok {
		return m.FreeBytes(dir)
	}
	return math.MaxInt64
}
