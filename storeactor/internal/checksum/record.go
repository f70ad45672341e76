// Package checksum computes the checksums of a database's records. Its Table keeps the checksums of all records of the
// key bucket in memory.
package checksum

import (
	"bytes"
	"cmp"
	"hash/crc32"
	"math"

	"troupe/proto"
	"troupe/storeactor/internal/schema"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// CRC is the checksum of one record.
type CRC uint32

// Of returns the checksum of a record. The checksum covers the length of the key, so that key "ab" with value "c"
// differs from key "a" with value "bc". Databases store sums of these checksums, so the computation must never change.
func Of(key, value []byte) CRC {
	ofKey := crc32.Update(uint32(len(key)), castagnoli, key)
	return CRC(crc32.Update(ofKey, castagnoli, value))
}

// Sum is the checksum of a set of records: the sum of CRC.Term over all of them. A commit can therefore update a Sum
// without reading the records that it does not change.
type Sum uint64

// Term returns the number that a record with the checksum c adds to a Sum. Term scrambles the CRC, because a CRC is
// linear, so the same flipped bit in two records could otherwise cancel out in the sum. Databases store these sums, so
// the computation must never change.
func (c CRC) Term() Sum {
	const odd = 0x9e3779b97f4a7c15
	term := (Sum(c) + 1) * odd
	term ^= term >> 32
	return term * odd
}

// Position is a key of the key bucket (a revision), decoded into two numbers. Positions sort in the same order as the
// keys.
type Position struct {
	main uint64
	// minor is twice the sub revision, plus one for a tombstone.
	minor uint64
}

// PositionOf decodes a key of the key bucket. It returns false if the key is not a revision.
func PositionOf(key []byte) (Position, bool) {
	v, tombstone, ok := schema.ParseVersionKey(key)
	p := Position{main: uint64(v.Main), minor: 2 * uint64(v.Sub)}
	if tombstone {
		p.minor++
	}
	return p, ok && v.Sub >= 0
}

// Revision returns the main revision.
func (p Position) Revision() proto.Revision { return proto.Revision(p.main) }

// Before reports whether the encoded key of p sorts before key, which need not be a valid revision.
func (p Position) Before(key []byte) bool {
	var buffer [schema.TombstoneKeyBytes]byte
	own := schema.AppendVersionKey(buffer[:0], proto.Version{Main: p.Revision(), Sub: proto.SubRevision(p.minor / 2)})
	if p.minor%2 == 1 {
		own = append(own, schema.TombstoneMark)
	}
	return bytes.Compare(own, key) < 0
}

func (p Position) less(q Position) bool {
	return p.main < q.main || p.main == q.main && p.minor < q.minor
}

func (p Position) compare(q Position) int {
	if p.main != q.main {
		return cmp.Compare(p.main, q.main)
	}
	return cmp.Compare(p.minor, q.minor)
}

// IsTerm reports whether s could be the Sum of a single record, that is, the Term of some CRC. Only one in 2^32 numbers
// is such a term.
func (s Sum) IsTerm() bool {
	const inverse = 0xf1de83e19937733d // the multiplicative inverse of the factor in Term, modulo 2^64
	s *= inverse
	s ^= s >> 32
	return s*inverse-1 <= math.MaxUint32
}
