package dbfile

// quotaAllowanceMax is the most bytes of unused pages that do not count against the quota. It is the size of one step
// by which bbolt extends a file.
const quotaAllowanceMax = int64(16) << 20

// FileSizes are the sizes of a database in bytes. Total and InUse are what etcd reports.
type FileSizes struct {
	// Total is the size up to the highest page that bbolt has allocated. The file on the disk is longer, because it grows
	// in larger steps.
	Total int64
	// InUse is Total without the free pages.
	InUse int64
	// Pending is the part of InUse that commits have freed, but that bbolt cannot reuse yet, because an open view (read
	// transaction) may still read it. If some view is always open, such pages become reusable after two more commits at
	// the earliest.
	Pending int64
}

// Projected returns the size that is compared with the quota. That is the size which the database will have once the
// unwritten bytes are committed, less an allowance for pages that hold no data. unwritten is the size of the changes
// that are applied but not yet in the database.
//
// The allowance is needed because bbolt copies pages on write. Every commit, even that of a compaction, may grow the
// file by an amount that depends on timing. Without the allowance, a compaction could leave an almost empty database at
// its quota. The allowance is at most a quarter of the file and at most 16 MiB, so the quota still limits the disk
// space.
func (s FileSizes) Projected(unwritten int64) int64 {
	allowance := min(s.Total/4, quotaAllowanceMax)
	return max(s.InUse-s.Pending+unwritten, s.InUse+unwritten-allowance, s.Total-allowance)
}
