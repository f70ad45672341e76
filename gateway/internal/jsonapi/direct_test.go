package jsonapi

import (
	"bytes"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"
)

// directTypes are all the types that have a layout.
var directTypes = []protobuf.Message{new(pb.WatchResponse), new(pb.RangeResponse), new(pb.ResponseHeader),
	new(mvccpb.Event), new(mvccpb.KeyValue), new(pb.TxnResponse), new(pb.ResponseOp), new(pb.PutResponse),
	new(pb.DeleteRangeResponse), new(pb.LeaseTimeToLiveResponse)}

// compareEncoders reports whether directEncoder accepts an encoding. If so, its text and length must be format's.
func compareEncoders(t rapid.TB, of protobuf.Message, encoded []byte) (accepted bool) {
	t.Helper()
	l := layouts()[of.ProtoReflect().Descriptor()]
	var direct directEncoder
	measure := directEncoder{measuring: true}
	accepted = direct.message(l, encoded)
	if measure.message(l, encoded) != accepted {
		t.Fatalf("only one of the two passes accepts %.200x", encoded)
	}
	if !accepted {
		return false
	}
	decoded := of.ProtoReflect().New().Interface()
	if err := protobuf.Unmarshal(encoded, decoded); err != nil {
		t.Fatalf("%.200x is accepted as %T: %v", encoded, of, err)
	}
	want, err := format.Marshal(decoded)
	if err != nil || !bytes.Equal(direct.text, want) {
		t.Fatalf("%T %.200x: %v\n got %.500s\nwant %.500s", of, encoded, err, direct.text, want)
	}
	if length := len(measure.text) + measure.omitted; length != len(want) {
		t.Fatalf("%d bytes are measured for %d: %.500s", length, len(want), want)
	}
	return true
}

func TestDirect_AcceptsOrdinaryEventsAndRanges(t *testing.T) {
	if len(layouts()) != len(directTypes) {
		t.Errorf("%d types have a layout, and %d are tested", len(layouts()), len(directTypes))
	}
	rapid.Check(t, func(t *rapid.T) {
		watch := drawWatch(t)
		watch.CancelReason = ""
		watch.Created = rapid.Bool().Draw(t, "created")
		watch.CompactRevision = drawNumber(t)
		if !compareEncoders(t, watch, encode(t, watch)) {
			t.Fatal("a watch response is declined")
		}
		if !compareEncoders(t, new(pb.RangeResponse), encode(t, drawRange(t))) {
			t.Fatal("a range is declined")
		}
		if !compareEncoders(t, new(pb.RangeResponse), spliceRange(t)) {
			t.Fatal("a range that was read in pieces is declined")
		}
	})
}

// Reflection gives the same text, so only the allocations show that a response takes the direct way.
func TestWholeText_AllocatesNothingForEachKey(t *testing.T) {
	kv := &mvccpb.KeyValue{Key: []byte("k"), Value: []byte("v")}
	found := &pb.RangeResponse{Header: &pb.ResponseHeader{}, Kvs: []*mvccpb.KeyValue{kv}, Count: 1}
	ops := []*pb.ResponseOp{
		{Response: &pb.ResponseOp_ResponseRange{ResponseRange: found}},
		{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{}}},
		{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: &pb.DeleteRangeResponse{PrevKvs: found.Kvs}}},
		{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: &pb.TxnResponse{Succeeded: true}}},
	}
	for _, m := range []protobuf.Message{
		&pb.TxnResponse{Responses: slices.Repeat(ops, 50)},
		&pb.RangeResponse{Kvs: slices.Repeat(found.Kvs, 200)},
		&pb.WatchResponse{Events: slices.Repeat([]*mvccpb.Event{{Kv: kv}}, 200)},
		&pb.LeaseTimeToLiveResponse{TTL: 5, Keys: slices.Repeat([][]byte{nil, []byte("k")}, 100)},
	} {
		encoded := encode(t, m)
		allocations := testing.AllocsPerRun(5, func() { _, _ = wholeText(m.ProtoReflect().Type(), encoded, false) })
		if !compareEncoders(t, m, encoded) || allocations > 50 {
			t.Errorf("%T is declined, or takes %v allocations", m, allocations)
		}
	}
}

// drawFields draws what no encoder makes: fields in any order, repeated, with default values, or of the wrong type.
func drawFields(t *rapid.T, of protoreflect.MessageDescriptor, depth int) (encoded []byte) {
	for range rapid.IntRange(0, max(4-depth/2, 0)).Draw(t, "fields") {
		field := of.Fields().Get(rapid.IntRange(0, of.Fields().Len()-1).Draw(t, "field"))
		number := field.Number()
		if rapid.IntRange(0, 30).Draw(t, "renumbered") == 30 {
			number = protowire.Number(rapid.IntRange(0, 20).Draw(t, "number"))
		}
		switch field.Kind() {
		case protoreflect.MessageKind:
			encoded = protowire.AppendTag(encoded, number, protowire.BytesType)
			encoded = protowire.AppendBytes(encoded, drawFields(t, field.Message(), depth+1))
		case protoreflect.BytesKind, protoreflect.StringKind:
			encoded = protowire.AppendTag(encoded, number, protowire.BytesType)
			encoded = protowire.AppendBytes(encoded, rapid.SliceOfN(rapid.Byte(), 0, 5).Draw(t, "bytes"))
		default:
			values := []uint64{0, 1, 2, 1 << 32, 1<<32 + 1, 1 << 63, 1<<64 - 1}
			encoded = protowire.AppendTag(encoded, number, protowire.VarintType)
			encoded = protowire.AppendVarint(encoded, rapid.SampledFrom(values).Draw(t, "value"))
		}
	}
	return encoded
}

func TestDirect_IsTheTextOfFormatForWhateverItAccepts(t *testing.T) {
	accepted := make(map[bool]int)
	rapid.Check(t, func(t *rapid.T) {
		for _, of := range directTypes {
			encoded := drawFields(t, of.ProtoReflect().Descriptor(), 0)
			accepted[compareEncoders(t, of, encoded)]++
			compareEncoders(t, of, encoded[:rapid.IntRange(0, len(encoded)).Draw(t, "cut")])
		}
	})
	if accepted[true] == 0 || accepted[false] == 0 {
		t.Errorf("%d encodings were accepted, and %d declined", accepted[true], accepted[false])
	}
}

func TestWholeText_LeavesToFormatWhatIsDeclined(t *testing.T) {
	event := encode(t, &pb.WatchResponse{Events: []*mvccpb.Event{{}}})
	id := encode(t, &pb.WatchResponse{WatchId: 7})
	for want, encoded := range map[string][]byte{
		`{"cancel_reason":"a \"b\""}`:       encode(t, &pb.WatchResponse{CancelReason: `a "b"`}),
		`{"events":[{"type":5}]}`:           encode(t, &pb.WatchResponse{Events: []*mvccpb.Event{{Type: 5}}}),
		`{"watch_id":"7","events":[{},{}]}`: slices.Concat(event, id, event),
		`{"watch_id":"7"}`:                  slices.Concat(id, id),
		`{}`:                                {15 << 3, 1},
	} {
		of := new(pb.WatchResponse)
		if compareEncoders(t, of, encoded) {
			t.Errorf("%s is accepted", want)
		}
		line, err := wholeText(of.ProtoReflect().Type(), encoded, true)
		if err != nil || string(line) != `{"result":`+want+"}\n" {
			t.Errorf("got %s, want %s: %v", line, want, err)
		}
	}
}

// FuzzDirectText reads arbitrary bytes as each type that directEncoder knows.
func FuzzDirectText(f *testing.F) {
	header := &pb.ResponseHeader{ClusterId: 1 << 63, MemberId: 2, Revision: 3, RaftTerm: 4}
	kv := &mvccpb.KeyValue{Key: []byte("k"), CreateRevision: 1, ModRevision: 2, Version: 3, Value: []byte("va"), Lease: -4}
	event := &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: kv, PrevKv: kv}
	for _, m := range []protobuf.Message{header, kv, event,
		&pb.RangeResponse{Header: header, Kvs: []*mvccpb.KeyValue{kv, {}}, More: true, Count: 9},
		&pb.WatchResponse{Header: header, WatchId: -1, Fragment: true, Events: []*mvccpb.Event{event, {}}},
		&pb.WatchResponse{Created: true, Canceled: true, CompactRevision: 5, CancelReason: "why"},
	} {
		f.Add(encode(f, m))
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		for _, of := range directTypes {
			compareEncoders(t, of, encoded)
		}
	})
}
