package wire

import (
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"troupe/gateway/internal/admission"
	"troupe/proto"
)

const (
	// pooledBytesMin is the capacity above which grpc-go returns a buffer to its pool, and so tells that it was written.
	// Smaller pieces are also cheaper to copy than to pass on one by one.
	pooledBytesMin = 1 << 10
	// chunkBytes is the size of the store's pooled pieces, and the step in which a client is seen to read.
	chunkBytes = 64 << 10
	// copiedBytesMax is the size up to which a response is always copied.
	copiedBytesMax = chunkBytes / 2
)

// buffers has close size classes, so that an unsent response takes little more than is reserved for it. gRPC's own pool
// has nothing between 32 KiB and 1 MiB.
var buffers = mem.NewTieredBufferPool(2<<10, 3<<10, 4<<10, 6<<10, 8<<10, 12<<10, 16<<10, 24<<10, 36<<10, 48<<10,
	chunkBytes)

// splice encodes a response. A small one is copied. The bodies of a large one are lent to gRPC, so that watch streams
// share their events; each body and its part of the reservation are released when gRPC has written it.
func (a *Response) splice() mem.BufferSlice {
	var space [prefixBytesOnStack]byte
	prefix := a.prefix(space[:0])
	size := len(prefix) + a.Len()
	// A pooled body below chunkBytes would pin more than its size.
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

// ChargeApplied takes the reservation of a response to a write, which cannot wait for memory. Its large values are lent
// to gRPC, so they are charged once for all responses that hold them.
func (a *Response) ChargeApplied(from *admission.Reserver) {
	if size := a.Len(); size > chunkBytes {
		a.Reservation = from.TakeShared(size, lentParts(a.Body.Pieces))
	} else {
		a.Reservation = from.Take(size)
	}
}

// lentParts names the pieces that lend does not copy.
func lentParts(chunks [][]byte) (parts []admission.Part) {
	for _, chunk := range chunks {
		if len(chunk) > pooledBytesMin {
			parts = append(parts, admission.Part{First: &chunk[0], Bytes: len(chunk)})
		}
	}
	return parts
}

// lend appends a body to out. Runs of small pieces are copied, and so is a small last piece. Any other small piece is
// safe without being tracked, because gRPC writes it before the large one that follows.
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

// loan is a body that gRPC holds. It is the mem.BufferPool of its pieces, to learn when they are written.
type loan struct {
	reservation *admission.Reservation
	release     func()
	bytes       int
	unwritten   atomic.Int32
}

// Get implements mem.BufferPool. The buffer is returned through pooledLoan.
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

// pooledLoan is a loan as the pool of copies, which are reused.
type pooledLoan struct{ *loan }

// Put implements mem.BufferPool.
func (l pooledLoan) Put(b *[]byte) {
	buffers.Put(b)
	l.loan.Put(b)
}
