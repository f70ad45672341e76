package dbfile

// quotaAllowanceMax limits the unused pages that the quota does not count: one step by which bbolt extends a file.
const quotaAllowanceMax = int64(16) << 20

// FileSizes are the sizes of a database in bytes. Total and InUse are what etcd reports.
type FileSizes struct {
	// Total is the high-water mark. The file on disk grows in larger steps and is longer.
	Total int64
	// InUse is Total without the free pages.
	InUse int64
	// Pending is the part of InUse that commits have released but an open view may still read. With a view always open,
	// pages become free after two more commits at the earliest.
	Pending int64
}

// Projected is the size that the quota is compared with, given the bytes that are applied but not yet written: the size
// the database will have, less an allowance for pages that hold no data.
//
// The allowance exists because bbolt copies on write: every commit, even a compaction's, may grow the file by an amount
// that depends on timing. Without it a compaction could leave an almost empty database at its quota. It is at most a
// quarter of the file and at most 16 MiB, so that the quota still limits the disk space.
func (s FileSizes) Projected(unwritten int64) int64 {
	allowance := min(s.Total/4, quotaAllowanceMax)
	return max(s.InUse-s.Pending+unwritten, s.InUse+unwritten-allowance, s.Total-allowance)
}
