package kubernetes

import (
	"encoding/binary"
	"errors"
	"time"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"troupe/integration/bench/internal/rpc"
)

const (
	fieldWatchHeader, fieldWatchCreated, fieldWatchCanceled = 1, 3, 4
	fieldKVModRevision, fieldKVValue                        = 3, 5
)

var errWatchCanceled = errors.New("the member has cancelled the watch")

// watchResponse is what the generator needs of a watch response. Decoding all of it would take the servers' CPU.
type watchResponse struct {
	created bool
	// revision is that of the last event, or the header's if there is none. Beside events, the header may be ahead of
	// what the watch has delivered.
	revision int64
	// lags holds the time since each event's write was due. That time starts the value.
	lags []time.Duration
}

// Take decodes a response for rpc.RawCodec. It fails if the response cancels the watch.
func (r *watchResponse) Take(data mem.BufferSlice) error {
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	*r = watchResponse{lags: r.lags[:0]}
	return rpc.EachField(buffer.ReadOnlyData(), r.field)
}

func (r *watchResponse) field(number protowire.Number, _ uint64, inner []byte) error {
	switch number {
	case fieldWatchHeader:
		return rpc.EachField(inner, r.headerField)
	case fieldWatchCreated:
		r.created = true
	case fieldWatchCanceled:
		return errWatchCanceled
	case rpc.FieldEvents:
		return rpc.EachField(inner, r.eventField)
	}
	return nil
}

func (r *watchResponse) headerField(number protowire.Number, value uint64, _ []byte) error {
	if number == fieldHeaderRevision && len(r.lags) == 0 {
		r.revision = int64(value)
	}
	return nil
}

func (r *watchResponse) eventField(number protowire.Number, _ uint64, inner []byte) error {
	if number != rpc.FieldEventKV {
		return nil
	}
	return rpc.EachField(inner, r.keyValueField)
}

func (r *watchResponse) keyValueField(number protowire.Number, value uint64, inner []byte) error {
	switch number {
	case fieldKVModRevision:
		r.revision = int64(value)
	case fieldKVValue:
		r.lags = append(r.lags, time.Since(time.Unix(0, int64(binary.BigEndian.Uint64(inner)))))
	}
	return nil
}
