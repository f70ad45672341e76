package checksum

import (
	"encoding/binary"
	"math"
	"sort"
)

// Table holds the checksum of each record of the key bucket, in key order. So a reader can also use it to check that a
// lookup or a scan has found every record that should exist. A Table is immutable, and the tables of successive commits
// share most of their chunks.
type Table struct{ chunks []chunk }

// chunk is a run of records whose positions are close to each other. It is never empty.
type chunk struct {
	first   Position
	entries []entry
}

// entry is one record of a chunk. It has 3 bytes for the record's position relative to the chunk's first position (see
// offsetOf), and 4 bytes for the record's CRC.
type entry [7]byte

// chunkEntriesMax is the most entries of a chunk. It is chosen so that a full chunk fills an allocation of 4 KiB.
const chunkEntriesMax = 4096 / len(entry{})

func newEntry(offset uint32, crc CRC) (e entry) {
	binary.LittleEndian.PutUint32(e[:], offset)
	binary.LittleEndian.PutUint32(e[3:], uint32(crc))
	return e
}

func (e *entry) offset() uint32 { return binary.LittleEndian.Uint32(e[:]) & 0xffffff }
func (e *entry) crc() CRC       { return CRC(binary.LittleEndian.Uint32(e[3:])) }

// offsetOf encodes p as a 24-bit offset from the chunk's first position, and reports whether p fits into those bits.
// The upper 16 bits are the distance from the chunk's first main revision. The lower 8 bits are p.minor, which encodes
// the sub revision and the tombstone flag. If p is in the chunk's first main revision, the lower bits are the distance
// from the first position's minor instead, so that a revision with many changes can span several chunks.
func (c *chunk) offsetOf(p Position) (offset uint32, fits bool) {
	main := p.main - c.first.main
	minor := p.minor
	if main == 0 {
		minor -= c.first.minor
	}
	return uint32(main<<8 | minor), main <= math.MaxUint16 && minor <= math.MaxUint8
}

func (c *chunk) position(i int) Position {
	offset := uint64(c.entries[i].offset())
	p := Position{main: c.first.main + offset>>8, minor: offset & 0xff}
	if p.main == c.first.main {
		p.minor += c.first.minor
	}
	return p
}

// chunkOf returns the index of the last chunk that begins at or before p, or -1.
func chunkOf(chunks []chunk, p Position) int {
	return sort.Search(len(chunks), func(i int) bool { return p.less(chunks[i].first) }) - 1
}

// Find returns the checksum of the record at p, if there is one.
func (t *Table) Find(p Position) (CRC, bool) {
	at := chunkOf(t.chunks, p)
	if at < 0 {
		return 0, false
	}
	c := &t.chunks[at]
	offset, fits := c.offsetOf(p)
	i := sort.Search(len(c.entries), func(i int) bool { return c.entries[i].offset() >= offset })
	if !fits || i == len(c.entries) || c.entries[i].offset() != offset {
		return 0, false
	}
	return c.entries[i].crc(), true
}

// Last returns the position of the last record, or the lowest position if there is none.
func (t *Table) Last() Position {
	if len(t.chunks) == 0 {
		return Position{}
	}
	c := &t.chunks[len(t.chunks)-1]
	return c.position(len(c.entries) - 1)
}

// Cursor reads a table in order.
type Cursor struct {
	chunks []chunk // the current chunk, followed by all later chunks
	entry  int
}

// From returns a cursor at the first record whose key is greater than or equal to from.
func (t *Table) From(from []byte) Cursor {
	next := sort.Search(len(t.chunks), func(i int) bool { return !t.chunks[i].first.Before(from) })
	if next > 0 {
		c := &t.chunks[next-1]
		i := sort.Search(len(c.entries), func(i int) bool { return !c.position(i).Before(from) })
		if i < len(c.entries) {
			return Cursor{chunks: t.chunks[next-1:], entry: i}
		}
	}
	return Cursor{chunks: t.chunks[next:]}
}

// Before reports whether the cursor is at a record whose key is less than the argument to. A nil argument means no
// limit.
func (c *Cursor) Before(to []byte) bool {
	return len(c.chunks) > 0 && (to == nil || c.Position().Before(to))
}

// Position returns the position of the current record.
func (c *Cursor) Position() Position { return c.chunks[0].position(c.entry) }

// CRC returns the checksum of the current record.
func (c *Cursor) CRC() CRC { return c.chunks[0].entries[c.entry].crc() }

// Next moves to the next record.
func (c *Cursor) Next() {
	c.entry++
	if c.entry == len(c.chunks[0].entries) {
		c.chunks = c.chunks[1:]
		c.entry = 0
	}
}
