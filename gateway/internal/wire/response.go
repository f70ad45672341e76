package wire

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

// Header is a ResponseHeader by value: it is made once per response, and encoding it by hand saves the message.
type Header struct {
	Cluster  proto.ClusterID
	Member   proto.MemberID
	Revision proto.Revision
	Term     proto.Term
}

// HeaderBytesMax is the longest encoding of a header field: its tag and length, and four tags with their varints.
const HeaderBytesMax = 2 + 4*(1+10)

// rangeFieldsBytesMax is the longest encoding of the fields more and count of a RangeResponse.
const rangeFieldsBytesMax = 2 + 1 + 10

// Field numbers in etcdserverpb/rpc.proto; every response has its header as field 1.
const (
	fieldHeader         = 1
	fieldHeaderCluster  = 1
	fieldHeaderMember   = 2
	fieldHeaderRevision = 3
	fieldHeaderTerm     = 4

	fieldDeletedCount = 2
	fieldRangeMore    = 3
	fieldRangeCount   = 4

	fieldWatchID        = 2
	fieldWatchCreated   = 3
	fieldWatchCanceled  = 4
	fieldWatchCompacted = 5
	fieldWatchReason    = 6
	fieldWatchFragment  = 7
)

// prefixBytesOnStack is space for a header and the fields of a watch response with an ordinary reason.
const prefixBytesOnStack = 256

// append appends the header as field 1 of a response. A header never exceeds 127 bytes, so that its length is one byte
// and can be filled in afterwards.
func (h Header) append(b []byte) []byte {
	b = append(b, fieldHeader<<3|byte(protowire.BytesType), 0)
	at := len(b)
	b = AppendUint(b, fieldHeaderCluster, uint64(h.Cluster))
	b = AppendUint(b, fieldHeaderMember, uint64(h.Member))
	b = AppendUint(b, fieldHeaderRevision, uint64(h.Revision))
	b = AppendUint(b, fieldHeaderTerm, uint64(h.Term))
	b[at-1] = byte(len(b) - at)
	return b
}

// AppendUint appends a varint field, or nothing for zero, as proto3 has it. A negative int64 is given as its
// two's complement.
func AppendUint(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	b = protowire.AppendTag(b, field, protowire.VarintType)
	return protowire.AppendVarint(b, v)
}

// Response is spliced from encoded pieces: its header, a few fields, and the body as the actor made it.
// Whoever encodes it calls the body's Release. It is encoded exactly once.
type Response struct {
	Header Header
	// Frame holds the fields of a watch response, nil for all others.
	Frame *upstream.WatchFrame
	// Prefix, if not nil, stands in front of the body instead of header and frame.
	Prefix []byte
	Body   proto.Body
	// More are further bodies that follow body, of a range that was read in pieces.
	More []proto.Body
	// Count is what a range found or a deletion deleted, where that is known without decoding; for the log.
	Count int64
	// Reservation is the reservation for the bodies; nil for a small response.
	Reservation *admission.Reservation
}

// Len is the length of the bodies.
func (a *Response) Len() int {
	n := a.Body.Len()
	for i := range a.More {
		n += a.More[i].Len()
	}
	return n
}

// Release releases the bodies of a response that has been encoded into other bytes.
func (a *Response) Release() {
	if a.Body.Release != nil {
		a.Body.Release()
	}
	for i := range a.More {
		if release := a.More[i].Release; release != nil {
			release()
		}
	}
}

// prefix appends everything in front of the body.
func (a *Response) prefix(b []byte) []byte {
	if a.Prefix != nil {
		return a.Prefix
	}
	b = a.Header.append(b)
	f := a.Frame
	if f == nil {
		return b
	}
	b = AppendUint(b, fieldWatchID, uint64(f.WatchID))
	b = AppendUint(b, fieldWatchCreated, protowire.EncodeBool(f.Created))
	b = AppendUint(b, fieldWatchCanceled, protowire.EncodeBool(f.Canceled))
	b = AppendUint(b, fieldWatchCompacted, uint64(f.CompactRevision))
	if f.CancelReason != "" {
		b = protowire.AppendTag(b, fieldWatchReason, protowire.BytesType)
		b = protowire.AppendString(b, f.CancelReason)
	}
	return AppendUint(b, fieldWatchFragment, protowire.EncodeBool(f.Fragment))
}

// appendTo appends the bodies.
func (a *Response) appendTo(b []byte) []byte {
	b = appendChunks(b, a.Body.Pieces)
	for i := range a.More {
		b = appendChunks(b, a.More[i].Pieces)
	}
	return b
}

func appendChunks(b []byte, chunks [][]byte) []byte {
	for _, p := range chunks {
		b = append(b, p...)
	}
	return b
}

// Decode consumes a response within the process.
func (a *Response) Decode(into protobuf.Message) error {
	defer a.Reservation.Release()
	defer a.Release()
	return protobuf.Unmarshal(a.appendTo(a.prefix(nil)), into)
}

// RangePrefix encodes the fields of a RangeResponse other than its keys.
func (h Header) RangePrefix(more bool, count int64) []byte {
	b := h.append(make([]byte, 0, HeaderBytesMax+rangeFieldsBytesMax))
	return AppendUint(AppendUint(b, fieldRangeMore, protowire.EncodeBool(more)), fieldRangeCount, uint64(count))
}

// Send sends a response, and releases its budget if the call has ended. grpc-go never frees a message that is
// queued just after its stream was reset; it cancels the stream's context before that.
func Send(stream grpc.ServerStream, m any) error {
	err := stream.SendMsg(m)
	if a, ok := m.(*Response); ok && a.Reservation != nil && (err != nil || stream.Context().Err() != nil) {
		a.Reservation.Release()
	}
	return err
}

// KeyCount looks for the count in the encoded response to a request: that of a range, or of the deleted keys. It looks
// at small answers only; large ones know their count.
func KeyCount(in protobuf.Message, out *Response) int64 {
	var field protowire.Number
	switch in.(type) {
	case *pb.RangeRequest:
		field = fieldRangeCount
	case *pb.DeleteRangeRequest:
		field = fieldDeletedCount
	case *pb.PutRequest, *pb.TxnRequest:
		return 0
	default:
		return -1
	}
	if out.Count > 0 || len(out.More) > 0 || out.Body.Len() > chunkBytes {
		return out.Count
	}
	for b := appendChunks(nil, out.Body.Pieces); len(b) > 0; {
		number, value, n := consumeField(b)
		if n < 0 {
			return -1
		}
		if number == field && value == nil {
			count, _ := protowire.ConsumeVarint(b[protowire.SizeTag(field):])
			return int64(count)
		}
		b = b[n:]
	}
	return 0
}
