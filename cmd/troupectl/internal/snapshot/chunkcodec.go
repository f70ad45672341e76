package snapshot

import (
	"slices"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// chunkCodec is gRPC's codec for one download, with a buffer of its own in which it joins the frames of a chunk.
//
// A chunk has a little more than 32 KiB, and the next size in gRPC's pool is 1 MiB. The pool clears all of that for
// each chunk, which costs more than the checksum and the checks of the backup together.
type chunkCodec struct {
	encoding.CodecV2
	joined []byte
}

func newChunkCodec() *chunkCodec { return &chunkCodec{CodecV2: encoding.GetCodecV2(grpcproto.Name)} }

// Name is empty, so that the call has the same content type as all others.
func (*chunkCodec) Name() string { return "" }

// Unmarshal can reuse the buffer, because a decoded message does not refer to its encoding.
func (c *chunkCodec) Unmarshal(frames mem.BufferSlice, message any) error {
	c.joined = slices.Grow(c.joined[:0], frames.Len())[:frames.Len()]
	frames.CopyTo(c.joined)
	return c.CodecV2.Unmarshal(mem.BufferSlice{mem.SliceBuffer(c.joined)}, message)
}
