package wire

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	protobuf "google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/upstream"
	"troupe/proto"
)

func newTestCodec() *Codec {
	counter := func(name string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name})
	}
	return &Codec{Sent: counter("sent"), Received: counter("received")}
}

// cut splits bytes into pieces at drawn places.
func cut(t *rapid.T, b []byte) [][]byte {
	var pieces [][]byte
	for len(b) > 0 {
		n := rapid.IntRange(1, len(b)).Draw(t, "piece")
		pieces = append(pieces, b[:n])
		b = b[n:]
	}
	return pieces
}

func TestCodec_SplicedAnswerIsTheOfficialMessage(t *testing.T) {
	g := newAdmission(t, 1<<30)
	rapid.Check(t, func(t *rapid.T) {
		c := newTestCodec()
		body := &pb.RangeResponse{More: rapid.Bool().Draw(t, "more"), Count: rapid.Int64().Draw(t, "count")}
		for range rapid.IntRange(0, 40).Draw(t, "keys") {
			body.Kvs = append(body.Kvs, &mvccpb.KeyValue{
				Key:         rapid.SliceOfN(rapid.Byte(), 1, 20).Draw(t, "key"),
				Value:       make([]byte, rapid.SampledFrom([]int{0, 1, 300, 5000, 40000}).Draw(t, "value")),
				ModRevision: rapid.Int64().Draw(t, "revision"),
			})
		}
		encoded, err := protobuf.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		h := Header{Cluster: proto.ClusterID(rapid.Uint64().Draw(t, "cluster")),
			Member:   proto.MemberID(rapid.Uint64().Draw(t, "member")),
			Revision: proto.Revision(rapid.Int64().Draw(t, "revision")),
			Term:     proto.Term(rapid.Uint64().Draw(t, "term"))}
		released := 0
		a := &Response{Header: h, Body: proto.Body{Pieces: cut(t, encoded), Release: func() { released++ }}}
		if rapid.Bool().Draw(t, "entered") {
			a.Reservation = reserved(g, a.Len())
		}
		out, err := c.Marshal(a)
		if err != nil {
			t.Fatal(err)
		}
		body.Header = &pb.ResponseHeader{ClusterId: uint64(h.Cluster), MemberId: uint64(h.Member),
			Revision: int64(h.Revision), RaftTerm: uint64(h.Term)}
		got := new(pb.RangeResponse)
		if err := c.Unmarshal(out, got); err != nil {
			t.Fatal(err)
		}
		if !protobuf.Equal(got, body) {
			t.Fatalf("got %v\nwant %v", got, body)
		}
		out.Free()
		if released != 1 {
			t.Fatalf("the body was released %d times", released)
		}
		if inUse := g.Stats().ResponseBytes; inUse != 0 {
			t.Fatalf("%d bytes are still entered after the buffers were freed", inUse)
		}
	})
}

func TestCodec_WatchFrameIsTheOfficialMessage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newTestCodec()
		want := &pb.WatchResponse{
			Header:          &pb.ResponseHeader{ClusterId: 1, MemberId: 2, Revision: rapid.Int64().Draw(t, "rev"), RaftTerm: 4},
			WatchId:         rapid.Int64().Draw(t, "id"),
			Created:         rapid.Bool().Draw(t, "created"),
			Canceled:        rapid.Bool().Draw(t, "canceled"),
			CompactRevision: rapid.Int64().Draw(t, "compacted"),
			CancelReason:    rapid.StringN(0, 400, -1).Draw(t, "reason"),
			Fragment:        rapid.Bool().Draw(t, "fragment"),
		}
		frame := &upstream.WatchFrame{WatchID: want.WatchId, Revision: proto.Revision(want.Header.Revision),
			Created: want.Created, Canceled: want.Canceled, CompactRevision: proto.Revision(want.CompactRevision),
			CancelReason: want.CancelReason, Fragment: want.Fragment}
		for i := range rapid.IntRange(0, 5).Draw(t, "events") {
			event := &mvccpb.Event{Type: mvccpb.Event_EventType(i % 2),
				Kv: &mvccpb.KeyValue{Key: []byte{byte(i)}, Value: make([]byte, i*20000)}}
			want.Events = append(want.Events, event)
			encoded, err := protobuf.Marshal(event)
			if err != nil {
				t.Fatal(err)
			}
			piece := protowire.AppendTag(nil, 11, protowire.BytesType)
			frame.Events = append(frame.Events, protowire.AppendBytes(piece, encoded))
		}
		out, err := c.Marshal(&Response{Header: Header{1, 2, frame.Revision, 4}, Frame: frame,
			Body: proto.Body{Pieces: frame.Events}})
		if err != nil {
			t.Fatal(err)
		}
		got := new(pb.WatchResponse)
		if err := c.Unmarshal(out, got); err != nil {
			t.Fatal(err)
		}
		if !protobuf.Equal(got, want) {
			t.Fatalf("got %v\nwant %v", got, want)
		}
		out.Free()
	})
}

// TestCodec_StreamsShareTheBytesOfALargeEvent: what gRPC holds for clients that do not read is not a copy for each.
func TestCodec_StreamsShareTheBytesOfALargeEvent(t *testing.T) {
	g := newAdmission(t, 1<<30)
	c := newTestCodec()
	event := &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), Value: make([]byte, chunkBytes)}}
	large, err := protobuf.Marshal(&pb.WatchResponse{Events: []*mvccpb.Event{event}})
	if err != nil {
		t.Fatal(err)
	}
	head, value := large[:100], large[100:]
	frame := &upstream.WatchFrame{Revision: 5, Events: [][]byte{head, value}}
	out, err := c.Marshal(&Response{Frame: frame, Body: proto.Body{Pieces: frame.Events},
		Reservation: reserved(g, len(large))})
	if err != nil {
		t.Fatal(err)
	}
	defer out.Free()
	last := out[len(out)-1].ReadOnlyData()
	if &last[0] != &value[0] || len(last) != len(value) || len(out) != 3 {
		t.Errorf("%d buffers, the last with %d bytes that are not the event's own", len(out), len(last))
	}
}

func TestCodec_OrdinaryMessagesOfAllSizes(t *testing.T) {
	c := newTestCodec()
	for _, size := range []int{0, 1, pooledBytesMin - 10, pooledBytesMin, 5000, 3 << 20} {
		want := &pb.SnapshotResponse{Blob: bytes.Repeat([]byte{7}, size), RemainingBytes: uint64(size)}
		out, err := c.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		got := new(pb.SnapshotResponse)
		if err := c.Unmarshal(out, got); err != nil || !protobuf.Equal(got, want) {
			t.Fatalf("size %d: %v", size, err)
		}
		out.Free()
	}
}

// TestCodec_AnswersTakeLittleMoreMemoryThanTheirBytes: clients that do not read make the member hold what gRPC was
// given. The sizes are those around the steps of gRPC's buffer pool, which jumps from 32 KiB to 1 MiB, and around ours.
func TestCodec_AnswersTakeLittleMoreMemoryThanTheirBytes(t *testing.T) {
	g := newAdmission(t, 1<<30)
	c := newTestCodec()
	held := func(v any) (total int) {
		t.Helper()
		out, err := c.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range out {
			total += cap(b.ReadOnlyData())
		}
		out.Free()
		return total
	}
	for _, size := range []int{
		admission.CountedBytesMin, 5000, 17 << 10, chunkBytes - 100, chunkBytes, chunkBytes + 100, 50_000, 300_000,
	} {
		most := 2*size + 2*chunkBytes
		body := func() proto.Body { // a small part of the chunk it was written to
			return proto.Body{Pieces: [][]byte{make([]byte, max(size, 256<<10))[:size:size]}}
		}
		if n := held(&Response{Prefix: []byte{}, Body: body()}); n > most {
			t.Errorf("an answer of %d bytes holds %d", size, n)
		}
		lent := &Response{Prefix: []byte{}, Body: body(), Reservation: reserved(g, size)}
		released := 0
		lent.Body.Release = func() { released++ }
		if n := held(lent); n > most {
			t.Errorf("an entered answer of %d bytes holds %d", size, n)
		}
		if inUse := g.Stats().ResponseBytes; inUse != 0 || released != 1 {
			t.Errorf("%d of %d bytes are still entered, released %d times", inUse, size, released)
		}
		if n := held(&pb.SnapshotResponse{Blob: make([]byte, size)}); n > most {
			t.Errorf("a message of %d bytes holds %d", size, n)
		}
	}
}

func TestCodec_RefusesWhatItCannotEncodeOrDecode(t *testing.T) {
	c := newTestCodec()
	if _, err := c.Marshal("text"); err == nil {
		t.Error("encoded a string")
	}
	if err := c.Unmarshal(nil, new(int)); err == nil {
		t.Error("decoded into an int")
	}
	broken := mem.BufferSlice{mem.SliceBuffer{0xff, 0xff}}
	if err := c.Unmarshal(broken, new(pb.RangeRequest)); err == nil {
		t.Error("decoded a broken message")
	}
	badText := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), "\xff")
	if err := c.Unmarshal(mem.BufferSlice{mem.SliceBuffer(badText)}, new(pb.AuthUserAddRequest)); err == nil {
		t.Error("decoded text that is not UTF-8")
	}
}

// The request must be a copy: gRPC reuses the buffer as soon as Unmarshal returns, and the request lives in the log.
func TestCodec_RequestDoesNotAliasTheBuffer(t *testing.T) {
	c := newTestCodec()
	encoded, err := protobuf.Marshal(&pb.PutRequest{Key: []byte("key"), Value: []byte("value")})
	if err != nil {
		t.Fatal(err)
	}
	got := new(pb.PutRequest)
	if err := c.Unmarshal(mem.BufferSlice{mem.SliceBuffer(encoded)}, got); err != nil {
		t.Fatal(err)
	}
	clear(encoded)
	if string(got.Key) != "key" || string(got.Value) != "value" {
		t.Fatalf("the request changed with the buffer: %q %q", got.Key, got.Value)
	}
}

// A slow client is seen to read buffer by buffer, and the body stays reserved and intact until the last of them.
func TestCodec_ABodyIsHeldUntilItIsWritten(t *testing.T) {
	g := newAdmission(t, 1<<30)
	rapid.Check(t, func(t *rapid.T) {
		sizes := []int{0, 3, 600, pooledBytesMin, pooledBytesMin + 1, chunkBytes, chunkBytes + 1, 3*chunkBytes + 500}
		pieces := [][]byte{bytes.Repeat([]byte{255}, 100), bytes.Repeat([]byte{254}, 4<<10)}
		for i, size := range rapid.SliceOfN(rapid.SampledFrom(sizes), 0, 20).Draw(t, "sizes") {
			pieces = append(pieces, bytes.Repeat([]byte{byte(i + 1)}, size)[:size:size])
		}
		want := slices.Concat(pieces...)
		reuse := func() {
			for _, p := range pieces {
				clear(p)
			}
		}
		a := &Response{Prefix: []byte{}, Body: proto.Body{Pieces: pieces, Release: reuse},
			Reservation: reserved(g, len(want))}
		var got []byte
		for _, b := range a.splice() {
			held, unwritten := int(g.Stats().ResponseBytes), len(want)-len(got)
			if b.Len() > chunkBytes+pooledBytesMin || held < unwritten-pooledBytesMin {
				t.Errorf("a buffer of %d bytes; %d are reserved for %d", b.Len(), held, unwritten)
			}
			got = append(got, b.ReadOnlyData()...)
			b.Free()
		}
		if left := g.Stats().ResponseBytes; left != 0 || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes stay reserved; intact: %v", left, bytes.Equal(got, want))
		}
	})
}

// BenchmarkCodec_SpliceList encodes a list of 10,000 values of 256 bytes, the large range of the comparison with etcd.
func BenchmarkCodec_SpliceList(b *testing.B) {
	c := newTestCodec()
	pieces := make([][]byte, 10000)
	for i := range pieces {
		pieces[i] = make([]byte, 300)
	}
	b.ReportAllocs()
	for b.Loop() {
		out, err := c.Marshal(&Response{Header: Header{5, 7, 9, 3}, Body: proto.Body{Pieces: pieces}})
		if err != nil {
			b.Fatal(err)
		}
		out.Free()
	}
}

func newAdmission(t *testing.T, budget int64) *admission.Gateway {
	t.Helper()
	g, err := admission.Start(admission.Config{Bytes: budget, Registry: prometheus.NewRegistry()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Stop)
	return g
}

func reserved(g *admission.Gateway, bytes int) *admission.Reservation {
	reserver := g.Reserver(context.Background(), admission.Response)
	return reserver.Take(bytes)
}
