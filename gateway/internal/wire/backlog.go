package wire

import (
	"context"

	"troupe/gateway/internal/admission"
)

// A watch stream may copy backlogBytesMax into gRPC before it waits for that to be written, and backlogBytesMaxFew
// while few streams are open.
const (
	backlogBytesMax    = 4 << 10
	backlogBytesMaxFew = 32 << 10
)

// Backlog keeps the events of a lagging watch stream out of gRPC.
//
// gRPC queues 64 KiB for each stream whose client does not read. Small responses are copied there, and have no
// reservation, so 2,000 such streams would hold 180 MiB that nobody counts. In the rings, all streams share the events.
type Backlog struct {
	gateway *admission.Gateway
	bytes   int  // copied since the last wait
	full    bool // the last response is awaited
	written chan struct{}
}

// NewBacklog returns the backlog of a new stream.
func NewBacklog(gateway *admission.Gateway) Backlog {
	return Backlog{gateway: gateway, written: make(chan struct{}, 1)}
}

// Take is Reserver.Take for the stream's next response. Wait must follow when that has been sent.
func (b *Backlog) Take(reserver *admission.Reserver, bytes int) *admission.Reservation {
	if bytes == 0 || bytes > copiedBytesMax {
		return reserver.Take(bytes)
	}
	b.bytes += HeaderBytesMax + bytes
	if b.bytes < backlogBytesMax || b.bytes < backlogBytesMaxFew && b.gateway.FewStreams() {
		return reserver.Take(bytes)
	}
	b.full = true
	return reserver.TakeAwaited(bytes, b.written)
}

// Wait returns when the stream may send more, or fails with the context's cause.
func (b *Backlog) Wait(ctx context.Context) error {
	if !b.full {
		return nil
	}
	b.full = false
	b.bytes = 0
	select {
	case <-b.written:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
