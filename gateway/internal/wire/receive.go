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

// frameBytes is the size up to which a message arrives at once, in one HTTP/2 frame.
const frameBytes = 16 << 10

// quickStep is the time within which a step of an upload must arrive for the next one to be larger.
const quickStep = time.Second

var errSurplusMessage = status.Error(codes.Internal,
	"cardinality violation: received multiple request messages for non-client-streaming RPC")

// transportStream is the part of grpc-go's stream on which RecvMsg is built. A read that has failed fails again.
type transportStream interface {
	RecvCompress() string
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	// WriteStatus ends the call, and with it a read that waits.
	WriteStatus(*status.Status) error
}

// Receive is Request.Receive, but charges a large message while it arrives. single waits for the end of the input
// and refuses another message, as gRPC does for a call that streams only its responses.
//
// RecvMsg shows a message only when it is complete, and a client sends the frames of its calls in turn. So 1,000 puts
// of 1 MB would take 1 GB before the first could be refused. The errors are those of RecvMsg.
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

// compressorOf takes the first byte of a message's header. It returns nil for a plain message.
func compressorOf(flag byte, from transportStream) (encoding.Compressor, error) {
	if flag == 0 {
		return nil, nil
	}
	if flag != 1 {
		return nil, status.Errorf(codes.Internal, "grpc: received unexpected payload format %d", flag)
	}
	compressor := encoding.GetCompressor(from.RecvCompress())
	if compressor == nil { // gRPC has refused unknown ones
		return nil, status.Error(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	}
	return compressor, nil
}

// readStatus is the status for an error in the middle of a message.
func readStatus(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return status.Error(codes.Internal, io.ErrUnexpectedEOF.Error())
	}
	return status.Convert(err).Err()
}

// read returns a message's bytes, which the caller frees also after an error. For a single message it waits for the end
// of the input too, or a client that stalled just before that would keep its memory.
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

// announce begins an upload, or notes that the request is refused.
func (in *Request) announce(from transportStream, length int) (upload *admission.Upload) {
	in.reservation = in.Session.Reservation(in.Kind)
	in.expected = true
	upload, in.refusal = in.reservation.Announce(int64(length), func() {
		_ = from.WriteStatus(status.Convert(rpcerr.Status(admission.ErrTooManyCalls))) // fails if the call has ended
	})
	return upload
}

// readInSteps charges what has arrived and the step that it waits for, which is a frame. Beyond two flow-control
// windows the steps double: only a long read widens the window, and a huge request would take a round trip for each.
// They stay short in time, because an upload shows progress only between them.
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
