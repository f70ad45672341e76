package jsonapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"troupe/gateway/internal/wire"
)

// drawBytes draws mostly small sizes. The large ones lie around wholeBytesMax, and have every padding in base64.
func drawBytes(t *rapid.T, label string) []byte {
	size := rapid.IntRange(0, 20).Draw(t, label)
	if rapid.IntRange(0, 3).Draw(t, "large") == 3 {
		size += rapid.SampledFrom([]int{wholeBytesMax / 3, wholeBytesMax - 20, wholeBytesMax, 70_000}).Draw(t, "more")
	}
	return bytes.Repeat([]byte{0xfb, 0xff, ' ', '"', byte(size)}, size/5+1)[:size]
}

func drawNumber(t *rapid.T) int64 {
	return rapid.SampledFrom([]int64{0, 1, 300, -1, 1 << 62}).Draw(t, "number")
}

func drawKeyValue(t *rapid.T) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: drawBytes(t, "key"), CreateRevision: drawNumber(t), ModRevision: drawNumber(t),
		Version: drawNumber(t), Value: drawBytes(t, "value"), Lease: drawNumber(t)}
}

func drawKeyValues(t *rapid.T) []*mvccpb.KeyValue {
	return rapid.SliceOfN(rapid.Custom(drawKeyValue), 0, 4).Draw(t, "kvs")
}

func drawOptional(t *rapid.T) *mvccpb.KeyValue {
	if rapid.Bool().Draw(t, "absent") {
		return nil
	}
	return drawKeyValue(t)
}

func drawHeader(t *rapid.T) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: drawNumber(t)} }

func drawRange(t *rapid.T) *pb.RangeResponse {
	return &pb.RangeResponse{Header: drawHeader(t), Kvs: drawKeyValues(t), More: rapid.Bool().Draw(t, "more"),
		Count: drawNumber(t)}
}

func drawPut(t *rapid.T) *pb.PutResponse {
	return &pb.PutResponse{Header: drawHeader(t), PrevKv: drawOptional(t)}
}

func drawDelete(t *rapid.T) *pb.DeleteRangeResponse {
	return &pb.DeleteRangeResponse{Header: drawHeader(t), Deleted: drawNumber(t), PrevKvs: drawKeyValues(t)}
}

func drawTxn(t *rapid.T, depth int) *pb.TxnResponse {
	txn := &pb.TxnResponse{Header: drawHeader(t), Succeeded: rapid.Bool().Draw(t, "succeeded")}
	for range rapid.IntRange(0, 3).Draw(t, "operations") {
		op := new(pb.ResponseOp)
		switch kind := rapid.IntRange(0, 4).Draw(t, "operation"); {
		case kind == 0 && depth > 0:
			op.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: drawTxn(t, depth-1)}
		case kind == 1:
			op.Response = &pb.ResponseOp_ResponseRange{ResponseRange: drawRange(t)}
		case kind == 2:
			op.Response = &pb.ResponseOp_ResponsePut{ResponsePut: drawPut(t)}
		case kind == 3:
			op.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: drawDelete(t)}
		}
		txn.Responses = append(txn.Responses, op)
	}
	return txn
}

func drawWatch(t *rapid.T) *pb.WatchResponse {
	watch := &pb.WatchResponse{Header: drawHeader(t), WatchId: drawNumber(t), Canceled: rapid.Bool().Draw(t, "canceled"),
		CancelReason: rapid.SampledFrom([]string{"", `a "b" \ }`}).Draw(t, "reason"),
		Fragment:     rapid.Bool().Draw(t, "fragment")}
	for range rapid.IntRange(0, 4).Draw(t, "events") {
		watch.Events = append(watch.Events, &mvccpb.Event{Type: mvccpb.Event_EventType(rapid.IntRange(0, 1).Draw(t, "type")),
			Kv: drawKeyValue(t), PrevKv: drawOptional(t)})
	}
	return watch
}

func encode(t rapid.TB, m protobuf.Message) []byte {
	encoded, err := protobuf.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

// spliceRange encodes a range that was read in pieces: more and count stand before the keys.
func spliceRange(t *rapid.T) []byte {
	r := drawRange(t)
	prefix := wire.Header{Cluster: 5, Member: 1 << 63, Revision: 9, Term: 3}.RangePrefix(r.More, r.Count)
	return append(prefix, encode(t, &pb.RangeResponse{Kvs: r.Kvs})...)
}

// drawEncoding draws a response as the store and the gateway splice it, and gives an empty message of its type.
func drawEncoding(t *rapid.T) ([]byte, protobuf.Message) {
	switch rapid.SampledFrom([]string{"txn", "list", "watch", "chunk", "range", "delete", "put"}).Draw(t, "kind") {
	case "list":
		return spliceRange(t), new(pb.RangeResponse)
	case "chunk":
		return protowire.AppendBytes([]byte{1<<3 | 2}, spliceRange(t)), new(pb.RangeStreamResponse)
	case "range":
		return encode(t, drawRange(t)), new(pb.RangeResponse)
	case "put":
		return encode(t, drawPut(t)), new(pb.PutResponse)
	case "delete":
		return encode(t, drawDelete(t)), new(pb.DeleteRangeResponse)
	case "txn":
		return encode(t, drawTxn(t, 2)), new(pb.TxnResponse)
	}
	return encode(t, drawWatch(t)), new(pb.WatchResponse)
}

// largeReply has an encoding in buffers of a size.
func largeReply(encoded []byte, of protobuf.Message, bufferBytes int, line bool) *reply {
	var data mem.BufferSlice
	for chunk := range slices.Chunk(encoded, bufferBytes) {
		data = append(data, mem.SliceBuffer(chunk))
	}
	return &reply{encoded: data.Reader(), message: of.ProtoReflect().Descriptor(), line: line}
}

// frames is a messageWriter, as a websocket is. It has the messages that were completed.
type frames struct {
	bytes.Buffer
	messages []string
}

func (*frames) lineEnd() string { return "" }

func (f *frames) writeMessage(length int, write func(io.Writer) error) error {
	if err := write(&f.Buffer); err != nil {
		return err
	}
	if f.Len() != length {
		return fmt.Errorf("%d bytes were announced, and %d written", length, f.Len())
	}
	f.messages = append(f.messages, f.String())
	f.Reset()
	return nil
}

func TestChunks_AreTheTextOfTheWholeMessage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		encoded, message := drawEncoding(t)
		line, bufferBytes := rapid.Bool().Draw(t, "line"), rapid.SampledFrom([]int{64 << 10, 1001, 7}).Draw(t, "buffer")
		errDecode := protobuf.Unmarshal(encoded, message)
		want, errText := format.Marshal(message)
		if line {
			want, errText = format.line("result", message)
		}
		var plain bytes.Buffer
		var socket frames
		err := errors.Join(errDecode, errText, largeReply(encoded, message, bufferBytes, line).writeTo(&plain),
			largeReply(encoded, message, bufferBytes, line).writeTo(&socket))
		if err != nil {
			t.Fatal(err)
		}
		if got := plain.Bytes(); !bytes.Equal(got, want) {
			at := 0
			for at < min(len(got), len(want)) && got[at] == want[at] {
				at++
			}
			t.Fatalf("from byte %d:\n got %.100s\nwant %.100s", at, got[at:], want[at:])
		}
		if !slices.Equal(socket.messages, []string{string(bytes.TrimSuffix(want, []byte("\n")))}) || socket.Len() > 0 {
			t.Fatalf("%d messages and %d bytes more are not the one response", len(socket.messages), socket.Len())
		}
	})
}

// aList is the encoding of 1 MiB of small values and a large one.
func aList(t *testing.T) []byte {
	kvs := slices.Repeat([]*mvccpb.KeyValue{{Key: []byte("k"), Value: make([]byte, 1<<10)}}, 1<<10)
	return encode(t, &pb.RangeResponse{Kvs: append(kvs, &mvccpb.KeyValue{Value: make([]byte, 1<<20)})})
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestChunks_AreReadOnlyAsTheyAreWritten(t *testing.T) {
	encoded := aList(t)
	r, written := largeReply(encoded, new(pb.RangeResponse), 64<<10, false), 0
	err := r.writeTo(writerFunc(func(p []byte) (int, error) {
		if read := len(encoded) - r.encoded.Remaining(); read > written*3/4+2*wholeBytesMax {
			t.Fatalf("%d bytes are read for %d of text", read, written)
		}
		written += len(p)
		return len(p), nil
	}))
	if err != nil || written < len(encoded)*4/3 {
		t.Errorf("%d bytes were written: %v", written, err)
	}
}

func TestChunks_EndAtTheFirstError(t *testing.T) {
	encoded := aList(t)
	r := largeReply(encoded, new(pb.RangeResponse), 64<<10, false)
	err := r.writeTo(writerFunc(func([]byte) (int, error) { return 0, io.ErrClosedPipe }))
	if read := len(encoded) - r.encoded.Remaining(); !errors.Is(err, io.ErrClosedPipe) || read > 2*wholeBytesMax {
		t.Errorf("%d bytes were read for a client that has gone: %v", read, err)
	}
	for _, length := range []int{wholeBytesMax + 1, len(encoded) / 3, len(encoded) - 1} {
		var socket frames
		err := largeReply(encoded[:length], new(pb.RangeResponse), 64<<10, false).writeTo(&socket)
		if err == nil || len(socket.messages) > 0 {
			t.Errorf("the first %d bytes became %d messages: %v", length, len(socket.messages), err)
		}
	}
}

func TestChunks_WriteAListOfBytesOneByOne(t *testing.T) {
	keys := [][]byte{nil, []byte("k"), make([]byte, base64ChunkBytes), make([]byte, 2*wholeBytesMax+1)}
	lease := &pb.LeaseTimeToLiveResponse{Header: &pb.ResponseHeader{Revision: 2}, TTL: 5, Keys: slices.Repeat(keys, 9)}
	want, errText := format.Marshal(lease)
	var socket frames
	err := errors.Join(errText, largeReply(encode(t, lease), lease, 1001, false).writeTo(&socket))
	if err != nil || !slices.Equal(socket.messages, []string{string(want)}) {
		t.Errorf("got %.200s: %v", socket.messages, err)
	}
}
