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

// Header has the fields of a ResponseHeader as a plain value. Every response needs a header, and encoding this value
// directly avoids allocating a protobuf message.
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

// append appends the header as field 1 of a response. A header never exceeds 127 bytes, so its length takes one byte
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

// AppendUint appends a varint field. As in proto3, it appends nothing if v is zero. Pass a negative int64 as its two's
// complement.
func AppendUint(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	b = protowire.AppendTag(b, field, protowire.VarintType)
	return protowire.AppendVarint(b, v)
}

// Response is a response that is assembled from parts: a header, a few fields, and a body that an actor has already
// encoded. A Response must be encoded exactly once, and whoever encodes it calls the body's Release.
type Response struct {
	Header Header
	// Frame has the fields of a watch response. It is nil for other responses.
	Frame *upstream.WatchFrame
	// Prefix, if it is not nil, is sent before the body in place of Header and Frame.
	Prefix []byte
	Body   proto.Body
	// More are further bodies that follow Body, for a range that was read in chunks.
	More []proto.Body
	// Count is the number of keys that a range has found or a deletion has deleted, if that is known without decoding the
	// body. It is used for logging.
	Count int64
	// Reservation is the memory that is reserved for the bodies. It is nil for a small response.
	Reservation *admission.Reservation
}

// Len returns the total length of Body and More.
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

// prefix appends the encoded header and watch fields to b. If Prefix is set, it returns Prefix instead.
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

// Decode decodes the response for a caller in this process, and releases the response's memory.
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

// Send sends a response, and releases the response's memory reservation if the call has ended. That prevents a leak:
// grpc-go never frees a message that is queued just after its stream was reset. The stream's context is always canceled
// by then, so Send can detect that case.
func Send(stream grpc.ServerStream, m any) error {
	err := stream.SendMsg(m)
	if a, ok := m.(*Response); ok && a.Reservation != nil && (err != nil || stream.Context().Err() != nil) {
		a.Reservation.Release()
	}
	return err
}

// KeyCount returns the number of keys that a Range has found or a DeleteRange has deleted. in is the request, and out
// is its response. It returns 0 for a put or a transaction, and -1 for other requests. It parses only small responses.
// For a large response it returns out.Count.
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
