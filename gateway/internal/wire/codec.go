package wire

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/mem"
	protobuf "google.golang.org/protobuf/proto"
)

// requestDecoder leaves nothing in a request that another member would read differently. It refuses invalid text, and
// drops unknown fields. A field of the wrong wire type counts as unknown; in an entry, it would make etcd 3.5 skip the
// request or panic.
var requestDecoder = protobuf.UnmarshalOptions{DiscardUnknown: true}

// Codec is the gRPC codec of the client port. Requests are decoded as by requestDecoder. Responses are
// spliced: what the store keeps is already encoded, and unmarshalling and marshalling it again is nearly all that a
// large range costs otherwise.
//
// A body holds bytes of its own or immutable ones, never a view of the store, so that a slow client pins nothing but
// its response. Small ones are copied once, into a buffer that gRPC frees as soon as it has written it; large ones are
// lent, and large watch responses shared. What is large is counted until gRPC frees it (splice.go).
type Codec struct {
	// Sent and Received count bytes.
	Sent, Received prometheus.Counter
	// ReceivedBytesMax is the largest message that Receive accepts.
	ReceivedBytesMax int
}

// Name is the content subtype: the codec stands in for gRPC's own.
func (c *Codec) Name() string { return "proto" }

// Unmarshal decodes a request.
func (c *Codec) Unmarshal(data mem.BufferSlice, v any) error {
	c.Received.Add(float64(data.Len()))
	switch m := v.(type) {
	case *Request:
		return m.decode(data)
	case protobuf.Message:
		return requestDecoder.Unmarshal(data.Materialize(), m)
	}
	return fmt.Errorf("gateway: cannot decode into %T", v)
}

// Marshal encodes a response or an ordinary message.
func (c *Codec) Marshal(v any) (mem.BufferSlice, error) {
	var out mem.BufferSlice
	var err error
	switch m := v.(type) {
	case *Response:
		out = m.splice()
	case protobuf.Message:
		out, err = marshalMessage(m)
	default:
		return nil, fmt.Errorf("gateway: cannot encode %T", v)
	}
	if err != nil {
		return nil, err
	}
	c.Sent.Add(float64(out.Len()))
	return out, nil
}

// marshalMessage encodes an ordinary message, into a pooled buffer when it is worth it.
func marshalMessage(m protobuf.Message) (mem.BufferSlice, error) {
	size := protobuf.Size(m)
	options := protobuf.MarshalOptions{UseCachedSize: true}
	if size < pooledBytesMin || size > chunkBytes {
		b, err := options.MarshalAppend(make([]byte, 0, size), m)
		if err != nil {
			return nil, err
		}
		return mem.BufferSlice{mem.SliceBuffer(b)}, nil
	}
	b := buffers.Get(size)
	if _, err := options.MarshalAppend((*b)[:0], m); err != nil {
		buffers.Put(b)
		return nil, err
	}
	return mem.BufferSlice{mem.NewBuffer(b, buffers)}, nil
}
