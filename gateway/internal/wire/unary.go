package wire

import (
	"encoding/binary"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// frameBytes is the size up to which a message arrives at once, in one HTTP/2 frame.
const frameBytes = 16 << 10

// transportStream is the part of grpc-go's stream on which RecvMsg is built. A read that has failed fails again.
type transportStream interface {
	RecvCompress() string
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
}

// ReceiveUnary is Request.Receive for a call with one message, which it counts as soon as its length is known.
//
// RecvMsg shows a message only when it is complete, and a client sends the frames of its calls in turn. So 1,000 puts
// of 1 MB would take 1 GB before the first could be refused. The errors are those of RecvMsg.
func (c *Codec) ReceiveUnary(in *Request, stream grpc.ServerStream) error {
	in.call = stream.Context()
	from, direct := grpc.ServerTransportStreamFromContext(in.call).(transportStream)
	if !direct || from.RecvCompress() != "" || from.ReadMessageHeader(in.header[:]) != nil {
		return in.Receive(in.call, stream)
	}
	length := int64(binary.BigEndian.Uint32(in.header[1:]))
	switch {
	case length > int64(c.ReceivedBytesMax):
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", length,
			c.ReceivedBytesMax)
	case in.header[0] != 0:
		return status.Error(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	case length > frameBytes:
		in.reservation, in.expected = in.Session.Reservation(in.Kind), true
		in.refusal = in.reservation.Expect(length)
		if in.Refused() {
			return in.refusal
		}
	}
	data, err := from.Read(int(length))
	if err != nil {
		return stream.RecvMsg(in) // turns the error into a status
	}
	err = c.Unmarshal(data, in)
	data.Free()
	if err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	err = from.ReadMessageHeader(in.header[:])
	switch {
	case in.Refused(), errors.Is(err, io.EOF):
		return in.refusal
	case err != nil:
		return stream.RecvMsg(in)
	}
	return status.Error(codes.Internal,
		"cardinality violation: received multiple request messages for non-client-streaming RPC")
}
