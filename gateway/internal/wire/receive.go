package wire

import (
	"encoding/binary"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/demux"
	"troupe/gateway/internal/rpcerr"
)

// frameBytes is the largest message that arrives in a single HTTP/2 frame.
const frameBytes = 16 << 10

// quickStep is the threshold for readInSteps. If one step of a large request arrives within this time, the next step is
// twice as large.
const quickStep = time.Second

var errSurplusMessage = status.Error(codes.Internal,
	"cardinality violation: received multiple request messages for non-client-streaming RPC")

// transportStream has the methods of grpc-go's transport stream that RecvMsg is built on. After a read has failed,
// later reads fail too.
type transportStream interface {
	RecvCompress() string
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	// WriteStatus ends the call, which also interrupts a blocked read.
	WriteStatus(*status.Status) error
}

// Receive is like Request.Receive, but reserves memory for a large message while the message is still arriving. Its
// errors are the same as those of RecvMsg. If single is set, Receive also waits for the end of the input and rejects a
// second message, as gRPC does for a call with a single request.
//
// RecvMsg cannot be used for this, because it returns only complete messages. A client interleaves the frames of its
// concurrent calls, so 1,000 puts of 1 MB would take 1 GB before the first one could be rejected.
func (c *Codec) Receive(in *Request, stream grpc.ServerStream, single bool) error {
	from, direct := grpc.ServerTransportStreamFromContext(stream.Context()).(transportStream)
	if !direct || from.ReadMessageHeader(in.header[:]) != nil {
		return in.Receive(stream)
	}
	length := int64(binary.BigEndian.Uint32(in.header[1:]))
	if length > int64(c.ReceivedBytesMax) {
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", length,
			c.ReceivedBytesMax)
	}
	compressor, err := compressorOf(in.header[0], from)
	if err != nil {
		return err
	}
	data, err := in.read(from, int(length), single)
	defer data.Free()
	switch {
	case in.Refused():
		return in.refusal
	case err != nil:
		return readStatus(err)
	case compressor != nil:
		data, err = c.decompress(in, compressor, data)
		defer data.Free()
		if err != nil {
			return err
		}
	}
	in.Session.AwaitCollection()
	err = c.Unmarshal(data, in)
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return in.refusal
}

// compressorOf returns the compressor for a message, or nil if the message is not compressed. flag is the first byte of
// the message's header.
func compressorOf(flag byte, from transportStream) (encoding.Compressor, error) {
	if flag == 0 {
		return nil, nil
	}
	if flag != 1 {
		return nil, status.Errorf(codes.Internal, "grpc: received unexpected payload format %d", flag)
	}
	compressor := encoding.GetCompressor(from.RecvCompress())
	if compressor == nil { // gRPC has already rejected unknown encodings
		return nil, status.Error(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	}
	return compressor, nil
}

// readStatus returns the gRPC status for a read error in the middle of a message.
func readStatus(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return status.Error(codes.Internal, io.ErrUnexpectedEOF.Error())
	}
	return status.Convert(err).Err()
}

// read returns a message's bytes, which the caller must free, also after an error. If single is set, read also waits
// for the end of the input, as a part of the same admission.Upload, through which the gateway interrupts a large
// request that stalls. Otherwise a client that stalled just before the end of its input could not be interrupted, and
// would keep its memory.
func (in *Request) read(from transportStream, length int, single bool) (data mem.BufferSlice, err error) {
	if length <= frameBytes {
		data, err = from.Read(length)
	} else {
		upload := in.announce(from, length)
		if in.Refused() {
			return nil, in.refusal
		}
		defer func() {
			if upload.End() {
				in.refusal = admission.ErrTooManyCalls
			}
		}()
		data, err = in.readInSteps(from, length, upload)
	}
	if err != nil || !single {
		return data, err
	}
	err = from.ReadMessageHeader(in.header[:])
	switch {
	case err == nil:
		return data, errSurplusMessage
	case errors.Is(err, io.EOF):
		return data, nil
	}
	return data, err
}

// announce registers a large request as an admission.Upload. If the request does not fit into memory, announce sets
// in.refusal instead.
func (in *Request) announce(from transportStream, length int) (upload *admission.Upload) {
	in.reservation = in.Session.Reservation(in.Kind)
	in.expected = true
	upload, in.refusal = in.reservation.Announce(int64(length), func() {
		_ = from.WriteStatus(status.Convert(rpcerr.Status(admission.ErrTooManyCalls))) // fails if the call has ended
	})
	return upload
}

// readInSteps reads a large message in steps. Before each step, it reserves memory for what has arrived and for that
// step.
//
// A step is one frame at first. After two flow-control windows of data, the steps double in size. gRPC widens the
// window only for a long read, so with small steps a huge request would need a round trip for each window. The steps
// shrink again when they take too long, because the upload's progress is recorded only between steps.
func (in *Request) readInSteps(from transportStream, length int, upload *admission.Upload) (mem.BufferSlice, error) {
	data, err := from.Read(frameBytes - len(in.header))
	step, began := frameBytes, time.Now()
	for received := data.Len(); err == nil && received < length; {
		if received >= 2*demux.WindowBytes {
			step = nextStep(step, time.Since(began))
			began = time.Now()
		}
		step = min(step, length-received)
		received += step
		in.refusal = upload.Grow(int64(received))
		if in.Refused() {
			return data, in.refusal
		}
		var more mem.BufferSlice
		more, err = from.Read(step)
		data = append(data, more...)
	}
	return data, err
}

func nextStep(step int, took time.Duration) int {
	if took < quickStep {
		return 2 * step
	}
	return max(step/2, frameBytes)
}
