package wire

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
	"troupe/raftactor"
)

// requestBytesFree is the size up to which a request needs no reservation: it costs less than its call.
const requestBytesFree = 4 << 10

// Request is a message with its reservation, which lasts from before it is decoded until it is answered.
type Request struct {
	Into      protobuf.Message
	Session   *admission.Session
	Kind      admission.Kind
	TxnOpsMax int
	// Write, unless it is nil, gets the bytes of a put or a simple transaction.
	Write *raftactor.EncodedWrite
	// Bytes is the size of the encoded message, once it has been received.
	Bytes int

	reservation admission.Reservation
	refusal     error
	expected    bool // there is a reservation
	received    bool
	header      [5]byte // of a gRPC message: whether it is compressed, and its length
}

// Receive reads the message of a call, and reserves its memory. It fails as admission.Reservation.Admit or the stream
// does. The caller calls Release in any case, when the call is over.
func (in *Request) Receive(stream grpc.ServerStream) error {
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	return in.refusal
}

// Refused reports whether Receive has failed because the request got no memory.
func (in *Request) Refused() bool { return in.refusal != nil }

// decode decodes the request, or notes that it is refused.
func (in *Request) decode(data mem.BufferSlice) error {
	if in.received {
		return nil // grpc-go decodes a surplus message into the same value, and then fails the call
	}
	in.received, in.Bytes = true, data.Len()
	if in.Bytes > requestBytesFree && !in.reserve(in.Kind, admission.Copies*int64(in.Bytes), int64(in.Bytes)) {
		return nil
	}
	if in.Write != nil && in.Write.Read(in.Into, in.Bytes, data.CopyTo) {
		in.keep(int64(in.Bytes)) // the message refers to the bytes of its entry
		return nil
	}
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	if txn, ok := in.Into.(*pb.TxnRequest); ok {
		return in.decodeTxn(buffer.ReadOnlyData(), txn)
	}
	return requestDecoder.Unmarshal(buffer.ReadOnlyData(), in.Into)
}

// reserve charges bytes, of which allocated exist already, or notes that the request is refused.
func (in *Request) reserve(kind admission.Kind, bytes, allocated int64) bool {
	if !in.expected || kind != in.Kind {
		in.Release()
		in.reservation = in.Session.Reservation(kind)
		in.expected = true
	}
	in.refusal = in.reservation.Admit(bytes, allocated)
	return in.refusal == nil
}

// keep lowers the reservation to what the decoded request holds.
func (in *Request) keep(bytes int64) {
	if in.expected {
		in.reservation.Keep(bytes)
	}
}

// Release releases the reservation.
func (in *Request) Release() { in.reservation.Release() }
