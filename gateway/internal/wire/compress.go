package wire

import (
	"encoding/binary"
	"io"
	"math"
	"sync"

	"github.com/klauspost/compress/gzip"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/gzip" // as in etcd
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/admission"
	"troupe/proto"
)

// compressing is a semaphore that limits how many large responses the process compresses at once. Each compressor takes
// about 1 MiB.
var compressing = make(chan struct{}, 8)

// compressors pools gzip writers. They are several times as fast as the standard library's writers, which gRPC uses.
var compressors sync.Pool

// Compressing wraps a handler so that its large responses stay within the memory budget when the client requests gzip.
//
// gRPC itself would compress a response into buffers of its own and free the original at once, which releases the
// response's reservation. A client that does not read could then hold any amount of unreserved memory.
func (c *Codec) Compressing(handle grpc.StreamHandler) grpc.StreamHandler {
	return func(server any, stream grpc.ServerStream) error {
		if transport, compression := transportOf(stream); compression == "gzip" {
			stream = &compressedStream{ServerStream: stream, codec: c, write: writeOf(transport)}
		}
		return handle(server, stream)
	}
}

// compressedStream is a server stream whose client has requested compressed responses.
type compressedStream struct {
	grpc.ServerStream
	codec *Codec
	write transportWrite
}

// SendMsg implements grpc.ServerStream. It compresses responses that have a memory reservation, and passes all other
// messages to gRPC.
func (s *compressedStream) SendMsg(m any) error {
	response, spliced := m.(*Response)
	if !spliced || response.Reservation == nil {
		return s.ServerStream.SendMsg(m)
	}
	// If there is no memory for a compressed copy, send the response uncompressed, which gRPC allows for any message.
	if !response.Reservation.Unshare() {
		data := response.splice()
		s.codec.Sent.Add(float64(data.Len()))
		return s.write.call(binary.BigEndian.AppendUint32([]byte{0}, uint32(data.Len())), data)
	}
	plainBytes := response.Len()
	body, err := s.compress(response)
	if err != nil {
		return err
	}
	if body.Len() > math.MaxInt32 {
		return status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", body.Len(),
			math.MaxInt32)
	}
	response.Reservation.Shrink(int64(max(plainBytes-body.Len(), 0)))
	// Use splice, not lend. lend would release a tiny body at once, and a Backlog would then treat it as written.
	data := (&Response{Prefix: []byte{}, Body: body, Reservation: response.Reservation}).splice()
	return s.write.call(binary.BigEndian.AppendUint32([]byte{1}, uint32(body.Len())), data)
}

// compress returns the gzip encoding of a response, and releases the response's bodies.
func (s *compressedStream) compress(response *Response) (proto.Body, error) {
	defer response.Release()
	compressing <- struct{}{}
	defer func() { <-compressing }()
	var out chunks
	to, pooled := compressors.Get().(*gzip.Writer)
	if !pooled {
		to = gzip.NewWriter(nil)
	}
	to.Reset(&out)
	defer compressors.Put(to)
	defer func() { out = nil }() // the pooled writer still points to out
	prefix := response.prefix(nil)
	s.codec.Sent.Add(float64(len(prefix) + response.Len()))
	_, _ = to.Write(prefix) // Close reports an error
	for _, body := range append([]proto.Body{response.Body}, response.More...) {
		if s.Context().Err() != nil {
			return proto.Body{}, status.FromContextError(s.Context().Err()).Err()
		}
		for _, chunk := range body.Pieces {
			_, _ = to.Write(chunk)
		}
		response.Reservation.Progress() // time spent compressing must not count as a stalled client
	}
	err := to.Close()
	return proto.Body{Pieces: out}, err
}

// chunks collects output in slices of about chunkBytes, so that large output is never copied when it grows.
type chunks [][]byte

// Write implements io.Writer.
func (c *chunks) Write(p []byte) (int, error) {
	if len(*c) == 0 {
		*c = append(*c, nil)
	} else if len((*c)[len(*c)-1])+len(p) > chunkBytes {
		*c = append(*c, make([]byte, 0, chunkBytes))
	}
	last := &(*c)[len(*c)-1]
	*last = append(*last, p...)
	return len(p), nil
}

// decompress decompresses a request, and fails if the result exceeds ReceivedBytesMax. The caller must free the result,
// also after an error.
func (c *Codec) decompress(in *Request, compressor encoding.Compressor, data mem.BufferSlice) (
	mem.BufferSlice, error) {
	compressed := data.Reader()
	defer func() { _ = compressed.Close() }()
	from, err := compressor.Decompress(compressed)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress the message: %v", err)
	}
	if closer, pooled := from.(io.Closer); pooled {
		defer func() { _ = closer.Close() }()
	}
	limited := io.LimitReader(from, int64(c.ReceivedBytesMax)+1)
	plain, err := mem.ReadAll(&chargedReader{from: limited, request: in}, buffers)
	if in.Refused() {
		return plain, in.refusal
	}
	if err != nil {
		return plain, status.Errorf(codes.Internal, "grpc: failed to read decompressed data: %v", err)
	}
	if plain.Len() > c.ReceivedBytesMax {
		return plain, status.Errorf(codes.ResourceExhausted,
			"grpc: received message after decompression larger than max %d", c.ReceivedBytesMax)
	}
	return plain, nil
}

// chargedReader reserves memory for a request while the request is being decompressed. That is needed because a
// compressed frame of 2 KB can expand to 2 MB.
type chargedReader struct {
	from    io.Reader
	request *Request
	bytes   int64
}

// Read implements io.Reader.
func (r *chargedReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.bytes += int64(n)
	if r.bytes > requestBytesFree && !r.request.reserve(r.request.Kind, admission.Copies*r.bytes, r.bytes) {
		return n, r.request.refusal
	}
	return n, err
}
