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

// Usage describes a file system as df and the kubelet see it. The zero value means that it is unknown.
type Usage struct {
	// AvailableBytes leaves out what is reserved for root.
	AvailableBytes, TotalBytes int64
}

// UsageOf describes the file system of dir, if d has a method Usage(dir string) Usage.
func UsageOf(d Disk, dir string) Usage {
	if m, ok := d.(interface{ Usage(dir string) Usage }); ok {
		return m.Usage(dir)
	}
	return Usage{}
}
