package httpserver

import (
	"strconv"
	"sync"
)

const (
	// BatchBytes is the memory of a Batch.
	BatchBytes = 32 << 10
	// BatchTextBytesMax is the Space of an empty Batch.
	BatchTextBytesMax = BatchBytes - len("8000\r\n\r\n")
)

// Batch is whole chunks that Chunks.Send writes together.
type Batch struct {
	framed []byte
	// ends has the end of each chunk in framed.
	ends []int
}

// batches holds empty *Batch.
var batches sync.Pool

// NewBatch returns an empty batch.
func NewBatch() *Batch {
	if b, pooled := batches.Get().(*Batch); pooled {
		return b
	}
	return &Batch{framed: make([]byte, 0, BatchBytes)}
}

// Space returns the length of the longest text that can be added. It is negative in a full batch.
func (b *Batch) Space() int { return BatchTextBytesMax - len(b.framed) }

// Add makes a chunk of a text, which must not be empty.
func (b *Batch) Add(text []byte) {
	b.framed = strconv.AppendInt(b.framed, int64(len(text)), 16)
	b.framed = append(b.framed, "\r\n"...)
	b.framed = append(b.framed, text...)
	b.framed = append(b.framed, "\r\n"...)
	b.ends = append(b.ends, len(b.framed))
}

// Free gives the batch up for reuse.
func (b *Batch) Free() {
	b.framed = b.framed[:0]
	b.ends = b.ends[:0]
	batches.Put(b)
}

// Send writes the chunks of a batch. As for Begin, the response must have no Content-Length.
func (c *Chunks) Send(b *Batch) error {
	c.response.Flush() // this also sets the deadline
	err := c.response.conn.WriteParts(b.framed, b.ends)
	if err != nil {
		_ = c.response.conn.Close() // net/http does not learn of the failure, and would go on after half a chunk
	}
	return err
}
