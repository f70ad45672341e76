package wire

import (
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"troupe/gateway/internal/admission"
	"troupe/proto"
)

const (
	// pooledBytesMin is the capacity above which grpc-go returns a written buffer to its pool. That return is how this
	// package detects that a buffer was written. Smaller slices cannot be tracked, and are also cheaper to copy than to
	// pass to gRPC one by one.
	pooledBytesMin = 1 << 10
	// chunkBytes is the size of the store's pooled buffers. It is also the granularity at which a client's progress in
	// reading a response is observed.
	chunkBytes = 64 << 10
	// copiedBytesMax is the size up to which a response is always copied.
	copiedBytesMax = chunkBytes / 2
)

// buffers is a pool with closely spaced size classes, so that an unsent response takes little more memory than is
// reserved for it. gRPC's own pool has no size class between 32 KiB and 1 MiB.
var buffers = mem.NewTieredBufferPool(2<<10, 3<<10, 4<<10, 6<<10, 8<<10, 12<<10, 16<<10, 24<<10, 36<<10, 48<<10,
	chunkBytes)

// splice encodes a response for gRPC. A small response is copied. The bodies of a large response are passed to gRPC
// without a copy, so that watch streams can share the bytes of an event. Each body, and its part of the reservation, is
// released once gRPC has written it.
func (a *Response) splice() mem.BufferSlice {
	var space [prefixBytesOnStack]byte
	prefix := a.prefix(space[:0])
	size := len(prefix) + a.Len()
	// A pooled body that is smaller than chunkBytes is copied, because it would keep a whole pooled buffer in use.
	if a.Reservation != nil && (size > chunkBytes || size > copiedBytesMax && a.Body.Release == nil) {
		if a.Frame != nil {
			a.Reservation.Share(lentParts(a.Body.Pieces))
		}
		out := append(make(mem.BufferSlice, 0, 2+len(a.More)+size/chunkBytes), mem.SliceBuffer(slices.Clone(prefix)))
		out = lend(out, a.Body, a.Reservation)
		for _, body := range a.More {
			out = lend(out, body, a.Reservation)
		}
		return out
	}
	defer a.Release()
	pool := buffers
	if a.Reservation != nil {
		pool = pooledLoan{&loan{reservation: a.Reservation, bytes: size}}
	} else if size < pooledBytesMin || size > chunkBytes {
		return mem.BufferSlice{mem.SliceBuffer(a.appendTo(append(make([]byte, 0, size), prefix...)))}
	}
	b := pool.Get(size)
	a.appendTo(append((*b)[:0], prefix...))
	return mem.BufferSlice{mem.NewBuffer(b, pool)}
}

// ChargeApplied sets the memory reservation of the response to a write. The write has already been applied, so
// ChargeApplied does not wait for memory. Large values are passed to gRPC without a copy, so each is charged only once,
// however many responses contain it.
func (a *Response) ChargeApplied(from *admission.Reserver) {
	if size := a.Len(); size > chunkBytes {
		a.Reservation = from.TakeShared(size, lentParts(a.Body.Pieces))
	} else {
		a.Reservation = from.Take(size)
	}
}

// lentParts returns the chunks that lend passes to gRPC without copying them.
func lentParts(chunks [][]byte) (parts []admission.Part) {
	for _, chunk := range chunks {
		if len(chunk) > pooledBytesMin {
			parts = append(parts, admission.Part{First: &chunk[0], Bytes: len(chunk)})
		}
	}
	return parts
}

// lend appends a body to out, mostly without copying it. The body and its part of the reservation are released once
// gRPC has written it.
//
// gRPC reports a write only for slices above pooledBytesMin. So consecutive small slices are copied, and so is a small
// last slice. A single small slice before a large slice needs no copy, because gRPC writes it before the large slice,
// whose write is tracked.
func lend(out mem.BufferSlice, body proto.Body, reservation *admission.Reservation) mem.BufferSlice {
	l := &loan{reservation: reservation, release: body.Release, bytes: body.Len()}
	l.unwritten.Store(1)
	defer l.done()
	var lent [][]byte // gRPC needs pointers to slices, and body.Pieces may be shared
	for chunks := body.Pieces; len(chunks) > 0; {
		n, size := 0, 0
		for ; n < len(chunks) && len(chunks[n]) <= pooledBytesMin && size+len(chunks[n]) <= chunkBytes; n++ {
			size += len(chunks[n])
		}
		switch {
		case size > pooledBytesMin:
			b := pooledLoan{l}.Get(size)
			appendChunks((*b)[:0], chunks[:n])
			out = append(out, mem.NewBuffer(b, pooledLoan{l}))
		case n > 1 || n == len(chunks):
			out = append(out, mem.SliceBuffer(slices.Concat(chunks[:n]...)))
		default:
			for p := chunks[0]; len(p) > 0; {
				chunk := p
				if len(p) > chunkBytes+pooledBytesMin { // the rest must be large enough to be tracked
					chunk = p[:chunkBytes:chunkBytes]
				}
				if !mem.IsBelowBufferPoolingThreshold(cap(chunk)) {
					l.unwritten.Add(1)
				}
				lent, p = append(lent, chunk), p[len(chunk):]
				out = append(out, mem.NewBuffer(&lent[len(lent)-1], l))
			}
		}
		chunks = chunks[max(n, 1):]
	}
	return out
}

// loan tracks a body that gRPC has yet to write. It acts as the mem.BufferPool of the body's slices, so that gRPC calls
// Put for each slice that it has written.
type loan struct {
	reservation *admission.Reservation
	release     func()
	bytes       int
	unwritten   atomic.Int32
}

// Get implements mem.BufferPool. The buffer must be returned with pooledLoan.Put.
func (l *loan) Get(length int) *[]byte {
	l.unwritten.Add(1)
	return buffers.Get(length)
}

// Put implements mem.BufferPool.
func (l *loan) Put(*[]byte) {
	l.reservation.Progress()
	l.done()
}

func (l *loan) done() {
	if l.unwritten.Add(-1) > 0 {
		return
	}
	if l.release != nil {
		l.release()
	}
	l.reservation.Shrink(int64(l.bytes))
}

// pooledLoan is the mem.BufferPool for the parts of a loan that were copied. Unlike loan, it returns each written
// buffer to the pool for reuse.
type pooledLoan struct{ *loan }

// Put implements mem.BufferPool.
func (l pooledLoan) Put(b *[]byte) {
	buffers.Put(b)
	l.loan.Put(b)
}
