package snapshot

import (
	"slices"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
)

// chunkCodec wraps gRPC's protobuf codec for one snapshot download. It joins the frames of each chunk in its own
// reusable buffer, instead of a buffer from gRPC's pool.
//
// A chunk is slightly larger than 32 KiB, and the next buffer size in the pool is 1 MiB. The pool would zero that whole
// buffer for each chunk, which takes longer than computing the checksum and verifying the backup together.
type chunkCodec struct {
	encoding.CodecV2
	joined []byte
}

func newChunkCodec() *chunkCodec { return &chunkCodec{CodecV2: encoding.GetCodecV2(grpcproto.Name)} }

// Name returns "", so that gRPC sends the same content type for the download as for all other calls.
func (*chunkCodec) Name() string { return "" }

// Unmarshal joins frames in c.joined, and decodes them into message. Reusing the buffer is safe, because a decoded
// message keeps no reference to the encoded bytes.
func (c *chunkCodec) Unmarshal(frames mem.BufferSlice, message any) error {
	c.joined = slices.Grow(c.joined[:0], frames.Len())[:frames.Len()]
	frames.CopyTo(c.joined)
	return c.CodecV2.Unmarshal(mem.BufferSlice{mem.SliceBuffer(c.joined)}, message)
}
