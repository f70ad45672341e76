package gateway

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
)

// requestBytesFree is the size up to which a request needs no reservation: it costs less than its call.
const requestBytesFree = 4 << 10

// input is a request with its reservation, which lasts from before it is decoded until it is answered. Incomplete
// messages are bounded by gRPC's flow control and the call limits.
type input struct {
	into      protobuf.Message
	session   *admission.Session
	kind      admission.Kind
	txnOpsMax int

	reservation       admission.Reservation
	refused, received bool
}

// receive reads the message of a call. It fails with ErrTooManyCalls, or as the stream does. The caller calls leave in
// any case, when the call is over.
func (in *input) receive(stream grpc.ServerStream) error {
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	if in.refused {
		return ErrTooManyCalls
	}
	return nil
}

// decode decodes the request, or notes that it is refused.
func (in *input) decode(data mem.BufferSlice) error {
	if in.received {
		return nil // grpc-go decodes a surplus message into the same value, and then fails the call
	}
	in.received = true
	if size := data.Len(); size > requestBytesFree && !in.reserve(in.kind, int64(size)) {
		return nil
	}
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	if txn, ok := in.into.(*pb.TxnRequest); ok {
		return in.decodeTxn(buffer.ReadOnlyData(), txn)
	}
	return protobuf.Unmarshal(buffer.ReadOnlyData(), in.into)
}

// reserve replaces the reservation, or notes that the request is refused.
func (in *input) reserve(kind admission.Kind, bytes int64) bool {
	in.leave()
	in.reservation = in.session.Reservation(kind)
	in.refused = !in.reservation.Admit(bytes)
	return !in.refused
}

// leave releases the reservation.
func (in *input) leave() { in.reservation.Release() }
