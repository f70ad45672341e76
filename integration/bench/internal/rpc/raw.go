package rpc

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// RawCodec sends messages as usual and leaves answers encoded. Decoding hundreds of megabytes would take the load
// generator more processor time than the server needs to send them, on the same two cores.
type RawCodec struct{}

// Name keeps the content type of ordinary clients.
func (RawCodec) Name() string { return "proto" }

// Marshal encodes a request.
func (RawCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, err := proto.Marshal(v.(proto.Message))
	return mem.BufferSlice{mem.SliceBuffer(data)}, err
}

// Unmarshal gives the answer to the answer type, which says what it wants of it.
func (RawCodec) Unmarshal(data mem.BufferSlice, v any) error { return v.(rawAnswer).Take(data) }

// rawAnswer is an answer that reads its own encoding.
type rawAnswer interface {
	Take(data mem.BufferSlice) error
}

// SizedAnswer counts the bytes of an answer and drops them.
type SizedAnswer struct{ Bytes int }

// Take records the size of an encoded response.
func (a *SizedAnswer) Take(data mem.BufferSlice) error {
	a.Bytes = data.Len()
	return nil
}

// Field numbers of etcd's API, for what the load generator looks at.
const (
	fieldHeader, fieldWatchID, fieldCreated, fieldCanceled, fieldCompactRevision = 1, 2, 3, 4, 5
	FieldEvents                                                                  = 11
	FieldEventKV                                                                 = 2
	fieldKVModRevision                                                           = 3
)

// WatchAnswer is the part of a watch response that shows whether a watch is complete.
type WatchAnswer struct {
	watchID           int64
	Created, Canceled bool
	compactRevision   int64
	events            int
	// first and last are the revisions of the first and the last event. ordered tells that none is below the one before.
	first, Last int64
	ordered     bool
}

// Take reads the fields from an encoded WatchResponse.
func (a *WatchAnswer) Take(data mem.BufferSlice) error {
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	*a = WatchAnswer{ordered: true}
	return EachField(buffer.ReadOnlyData(), func(number protowire.Number, value uint64, inner []byte) error {
		switch number {
		case fieldWatchID:
			a.watchID = int64(value)
		case fieldCreated:
			a.Created = value != 0
		case fieldCanceled:
			a.Canceled = value != 0
		case fieldCompactRevision:
			a.compactRevision = int64(value)
		case FieldEvents:
			return a.event(inner)
		}
		return nil
	})
}

func (a *WatchAnswer) event(data []byte) error {
	return EachField(data, func(number protowire.Number, _ uint64, kv []byte) error {
		if number != FieldEventKV {
			return nil
		}
		return EachField(kv, func(number protowire.Number, value uint64, _ []byte) error {
			if number == fieldKVModRevision {
				a.revision(int64(value))
			}
			return nil
		})
	})
}

func (a *WatchAnswer) revision(r int64) {
	if a.events == 0 {
		a.first = r
	} else if r < a.Last {
		a.ordered = false
	}
	a.events++
	a.Last = r
}

// EachField walks over the fields of a message. Of a varint it gives the value, of a length-delimited field the bytes.
func EachField(data []byte, visit func(number protowire.Number, value uint64, inner []byte) error) error {
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return fmt.Errorf("unreadable answer: %w", protowire.ParseError(n))
		}
		data = data[n:]
		var value uint64
		var inner []byte
		switch kind {
		case protowire.VarintType:
			value, n = protowire.ConsumeVarint(data)
		case protowire.BytesType:
			inner, n = protowire.ConsumeBytes(data)
		default:
			n = protowire.ConsumeFieldValue(number, kind, data)
		}
		if n < 0 {
			return fmt.Errorf("unreadable field %d: %w", number, protowire.ParseError(n))
		}
		data = data[n:]
		if err := visit(number, value, inner); err != nil {
			return err
		}
	}
	return nil
}

// WatchStream is a watch stream whose answers stay encoded. What is not received is not buffered either, beyond gRPC's
// window: the official client would go on reading.
type WatchStream struct{ Stream grpc.ClientStream }

// OpenWatchStream opens a stream that has no watches yet.
func OpenWatchStream(ctx context.Context, conn *grpc.ClientConn) (*WatchStream, error) {
	description := &grpc.StreamDesc{StreamName: "Watch", ServerStreams: true, ClientStreams: true}
	s, err := conn.NewStream(ctx, description, pb.Watch_Watch_FullMethodName, grpc.ForceCodecV2(RawCodec{}))
	if err != nil {
		return nil, err
	}
	return &WatchStream{s}, nil
}

// Create asks for a watch and waits for nothing.
func (s *WatchStream) Create(key, end string, start int64) error {
	create := &pb.WatchCreateRequest{Key: []byte(key), StartRevision: start}
	if end != "" {
		create.RangeEnd = []byte(end)
	}
	return s.Stream.SendMsg(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
}

// Receive waits for the next response.
func (s *WatchStream) Receive() (WatchAnswer, error) {
	var a WatchAnswer
	err := s.Stream.RecvMsg(&a)
	return a, err
}
