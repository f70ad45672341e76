package boltfile

const (
	// aheadGapMax is how far apart in the file two records may lie and still be one sequence. The pages of one commit are
	// close to each other, but not in order.
	aheadGapMax = 256 << 10
	// aheadAfterBytes is how long a sequence must be to be followed, and aheadBytesMax how far it is followed ahead.
	aheadAfterBytes = 32 << 10
	aheadBytesMax   = 2 << 20
)

// readAhead follows one scan, and tells which part of the file it will probably need next.
//
// bbolt turns the kernel's read-ahead off, which suits lookups. But a hash or a defragmentation of a database that
// exceeds the memory would then wait for the disk once per page. The distance grows with the sequence, so that a scan
// over scattered pages reads little that it does not need.
type readAhead struct {
	last     int64 // where the previous record ended
	sequence int64 // bytes of the records that followed each other up to there
	asked    int64 // where the part that was asked for ends
}

// next takes the place of a record, and returns the part of the file to ask for. It is mostly empty.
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
