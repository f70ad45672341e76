package boltfile

const (
	// aheadGapMax is how far apart in the file two records may lie and still count as one sequential read. A gap must be
	// allowed because the pages of one commit are close to each other, but not in order.
	aheadGapMax = 256 << 10
	// aheadAfterBytes is how many bytes must have been read sequentially before read-ahead begins. aheadBytesMax is the
	// greatest distance that is read ahead.
	aheadAfterBytes = 32 << 10
	aheadBytesMax   = 2 << 20
)

// readAhead tracks the file offsets of one scan, and predicts which part of the file the scan will need next.
//
// bbolt turns the kernel's read-ahead off, which suits lookups. But a hash or a defragmentation of a database that is
// larger than the memory would then wait for the disk once per page. The read-ahead distance grows with the length of
// the sequential read, so that a scan over scattered pages reads little that it does not need.
type readAhead struct {
	last     int64 // the end offset of the previous record
	sequence int64 // the bytes that were read sequentially up to last
	asked    int64 // the end offset of the part that has been prefetched
}

// next is called with the offset and size of each record of the scan. It returns the part of the file to prefetch,
// which is usually empty.
func (r *readAhead) next(offset, size int64) (from, to int64) {
	if offset < r.last-aheadGapMax || offset > r.last+aheadGapMax {
		r.sequence, r.asked = 0, 0
	}
	r.last, r.sequence = offset+size, r.sequence+size
	distance := min(2*r.sequence, aheadBytesMax)
	if r.sequence < aheadAfterBytes || r.asked > offset+distance/2 {
		return 0, 0
	}
	from, r.asked = max(offset, r.asked), offset+distance
	return from, r.asked
}
