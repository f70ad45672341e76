package demux

import (
	"slices"
	"sync"
)

// spare is the pool of unused buffers. gRPC's default pool is not used, because it would clear each buffer on every
// use.
var spare = new(bytePool)

// bytePool is a mem.BufferPool whose buffers grow to the sizes that are asked for.
type bytePool struct{ pool sync.Pool }

// Get implements mem.BufferPool.
func (p *bytePool) Get(size int) *[]byte {
	b, _ := p.pool.Get().(*[]byte)
	if b == nil {
		b = new([]byte)
	}
	*b = slices.Grow((*b)[:0], size)[:size]
	return b
}

// Put implements mem.BufferPool.
func (p *bytePool) Put(b *[]byte) {
	if cap(*b) <= spareBytesMax {
		p.pool.Put(b)
	}
}

// buffer is a queue of bytes that holds no memory while it is empty.
type buffer struct {
	pooled *[]byte
	data   []byte // the queued part of *pooled
}

func (b *buffer) add(p []byte) {
	if need := len(b.data) + len(p); need > cap(b.data) {
		larger := spare.Get(need + len(b.data))
		b.data = append((*larger)[:0], b.data...)
		if b.pooled != nil {
			spare.Put(b.pooled)
		}
		b.pooled = larger
	}
	b.data = append(b.data, p...)
}

func (b *buffer) drop(n int) {
	b.data = b.data[n:]
	if len(b.data) == 0 && b.pooled != nil {
		spare.Put(b.pooled)
		*b = buffer{}
	}
}

// consume calls use with the queued bytes followed by p. use returns how many bytes it has consumed, and the rest stays
// queued. If the queue is empty, only the unconsumed part of p is copied.
func (b *buffer) consume(p []byte, use func([]byte) (int, error)) error {
	if len(b.data) == 0 {
		n, err := use(p)
		b.add(p[n:])
		return err
	}
	b.add(p)
	n, err := use(b.data)
	b.drop(n)
	return err
}
