package wire

import (
	"context"

	"troupe/gateway/internal/admission"
)

// backlogBytesMax is how many bytes of small responses a watch stream may queue in gRPC before it waits for them to be
// written. backlogBytesMaxFew applies instead while so few streams are open that memory is no concern (see
// admission.Gateway.FewStreams).
const (
	backlogBytesMax    = 4 << 10
	backlogBytesMaxFew = 32 << 10
)

// Backlog limits how much one watch stream queues in gRPC while its client is slow.
//
// gRPC queues up to 64 KiB for each stream whose client does not read. Small responses are copied into that queue and
// have no memory reservation, so 2,000 such streams would hold 180 MiB outside the memory budget. With a Backlog, the
// unsent events stay in the watch actors' ring buffers instead, where all streams share one copy.
type Backlog struct {
	gateway *admission.Gateway
	bytes   int  // bytes copied into gRPC since the last wait
	full    bool // Wait must block until the last response is written
	written chan struct{}
}

// NewBacklog returns the backlog of a new stream.
func NewBacklog(gateway *admission.Gateway) Backlog {
	return Backlog{gateway: gateway, written: make(chan struct{}, 1)}
}

// Take is Reserver.Take for the stream's next response. The caller must call Wait after it has sent that response.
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

// Wait blocks until the stream may send more. If ctx ends first, it returns the context's cause.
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
