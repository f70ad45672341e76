package backend

import (
	"hash/crc32"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// compactionHash holds what is needed to compute the hash of a compaction after its records have been deleted.
//
// etcd computes that hash during the compaction, while it walks the whole file. The hash covers the records that the
// compaction keeps, and the records above the previous compact revision that it deletes. The kept records stay in the
// file until the next compaction. For the deleted records, a CRC needs only their own CRC and length, which are
// stored here. So the walk can be put off until somebody requests the hash.
type compactionHash struct {
	revision, previous proto.Revision
	deleted            []deletedRun // ascending
}

// deletedRun is the CRC and the total size of deleted records that were adjacent in the file.
type deletedRun struct {
	first     proto.Version
	sum, size uint32
}

func (r *deletedRun) add(v proto.Version, key, value []byte) {
	if r.size == 0 {
		r.first = v
	}
	r.sum = crc32.Update(crc32.Update(r.sum, castagnoli, key), castagnoli, value)
	r.size += uint32(len(key) + len(value))
}

// compute returns the compaction's hash. view must contain all deletions of this compaction, and none of a later one.
func (c *compactionHash) compute(view dbfile.FileView) (HashResult, error) {
	sum, deleted := newRunningCRC(emptyKeyHash), c.deleted
	addDeletedBefore := func(v proto.Version) {
		for ; len(deleted) > 0 && deleted[0].first.Less(v); deleted = deleted[1:] {
			sum.sum = concatCRC(sum.value(), deleted[0].sum, deleted[0].size)
		}
	}
	err := scanVersions(view, c.revision, func(key, value []byte, v proto.Version, _ bool) {
		addDeletedBefore(v)
		sum.add(key, value)
	})
	addDeletedBefore(proto.Version{Main: c.revision + 1})
	return HashResult{Hash: sum.value(), CompactRevision: c.previous, HashRevision: c.revision}, err
}

// concatCRC returns the CRC32-C of the concatenation of two byte strings, given their CRCs and the length of the
// second. Appending n bytes multiplies the first CRC by x^(8n) modulo the polynomial.
func concatCRC(first, second, secondBytes uint32) uint32 {
	for bit := 0; secondBytes != 0; bit, secondBytes = bit+1, secondBytes>>1 {
		if secondBytes&1 != 0 {
			first = multiplyCRC(first, crcShifts[bit])
		}
	}
	return first ^ second
}

// crcShifts[i] is x^(8 * 2^i) modulo the polynomial. As in a CRC, the highest bit is the coefficient of x^0.
var crcShifts = func() (shifts [32]uint32) {
	shifts[0] = 1 << (31 - 8)
	for i := 1; i < len(shifts); i++ {
		shifts[i] = multiplyCRC(shifts[i-1], shifts[i-1])
	}
	return shifts
}()

// multiplyCRC multiplies two polynomials modulo the Castagnoli polynomial.
func multiplyCRC(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		b = b>>1 ^ crc32.Castagnoli*(b&1)
	}
	return product
}
