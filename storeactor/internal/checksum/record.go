// Package checksum computes the checksums of a database's records, and keeps those of the key bucket in memory.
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

// Of returns a record's checksum. It includes the key's length, or moving the border to the value would go unnoticed.
// Stored sums depend on it, so it must never change.
func Of(key, value []byte) CRC {
	ofKey := crc32.Update(uint32(len(key)), castagnoli, key)
	return CRC(crc32.Update(ofKey, castagnoli, value))
}

// Sum is the checksum of a set of records: the sum of their terms. A commit updates it without reading other records.
type Sum uint64

// Term returns what a record adds to a Sum. A CRC is linear, so without the scrambling the same flipped bit in two
// records could cancel out. Stored sums depend on it, so it must never change.
func (c CRC) Term() Sum {
	const odd = 0x9e3779b97f4a7c15
	term := (Sum(c) + 1) * odd
	term ^= term >> 32
	return term * odd
}

// Position is a key of the key bucket as two numbers, which are ordered as the keys are.
type Position struct {
	main uint64
	// minor is twice the sub revision, plus one for a tombstone.
	minor uint64
}

// PositionOf reports false for a key that is no revision.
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

// Before reports whether the position's key sorts before the given bytes, which need not be a revision.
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

// IsTerm reports whether a sum is that of a single record. Only one in 2^32 numbers is.
func (s Sum) IsTerm() bool {
	const inverse = 0xf1de83e19937733d // of Term's factor
	s *= inverse
	s ^= s >> 32
	return s*inverse-1 <= math.MaxUint32
}
