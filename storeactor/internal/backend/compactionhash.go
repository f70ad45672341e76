package backend

import (
	"hash/crc32"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

// compactionHash is what is needed to compute the hash of a compaction after its deletions.
//
// etcd computes that hash while it walks the whole file. It covers the records that the compaction keeps and those that
// it deletes above the previous compact revision. The former stay in the file until the next compaction deletes, and of
// the latter a CRC needs only their own CRC and length. So the walk can wait until somebody asks.
type compactionHash struct {
	revision, previous proto.Revision
	deleted            []deletedRun // ascending
}

// deletedRun stands for deleted records that were next to each other in the file.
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

// compute reads a view that has all deletions of this compaction and none of a later one.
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

// concatCRC returns the CRC32-C of two strings in a row from their CRCs and the length of the second. Appending n bytes
// multiplies the first CRC by x^(8n) modulo the polynomial.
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

// multiplyCRC multiplies two polynomials modulo Castagnoli's.
func multiplyCRC(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		b = b>>1 ^ crc32.Castagnoli*(b&1)
	}
	return product
}
