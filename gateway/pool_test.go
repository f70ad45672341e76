package gateway

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/stats"

	"troupe/gateway/internal/admission"
)

// eventFrame is a frame with one event, whose value has so many zeros.
func eventFrame(t *testing.T, revision int64, bytes int) WatchFrame {
	event := &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: []byte("k"), ModRevision: revision, Value: make([]byte, bytes)}}
	return WatchFrame{Revision: 5, Events: [][]byte{encode(t, &pb.WatchResponse{Events: []*mvccpb.Event{event}})}}
}

func TestPool_AnEventOfManyWatchersIsChargedOnce(t *testing.T) {
	const watchers = 8
	e, frame := newReadyEdge(t, withMemory(6<<20)), eventFrame(t, 5, 1<<20)
	size := int64(len(frame.Events[0]))
	var clients []pb.Watch_WatchClient
	for range watchers {
		s, client, _ := deafWatch(t, e)
		s.frames <- frame
		if _, err := client.Header(); err != nil { // the response is in gRPC
			t.Fatal(err)
		}
		clients = append(clients, client)
	}
	for i, client := range clients {
		eventually(t, "it is charged once", func() bool { return e.admission.Used(admission.Watch) == size })
		if r, err := client.Recv(); err != nil || len(r.Events[0].Kv.Value) != 1<<20 {
			t.Fatalf("watcher %d: %v", i, err)
		}
	}
	eventually(t, "it is released", func() bool { return e.admission.Used(admission.Watch) == 0 })
}

func TestPool_AWatchResponseLargerThanThePoolIsSent(t *testing.T) {
	const size = 3 << 20
	e := newReadyEdge(t, withMemory(size/2))
	s, client, _ := deafWatch(t, e)
	for range 2 {
		s.frames <- eventFrame(t, 5, size)
	}
	for range 2 {
		if r, err := client.Recv(); err != nil || len(r.Events[0].Kv.Value) != size {
			t.Fatal(err)
		}
	}
}

// peakMemory is a fixed capacity. It records the most that clients held when it was asked.
type peakMemory struct {
	bytes int64
	peak  atomic.Int64
}

func (m *peakMemory) Capacity(held, _ int64) int64 {
	m.peak.Store(max(m.peak.Load(), held)) // the pool asks one at a time
	return m.bytes
}

func (*peakMemory) Remeasure()       {}
func (*peakMemory) AwaitCollection() {}

func TestPool_ACompressedRequestIsRefusedWhileItExpands(t *testing.T) {
	const size = 8 << 20
	memory := &peakMemory{bytes: size / 4}
	e := newReadyEdge(t, func(c *Config) { c.Memory, c.RequestBytesMax = memory, 2*size })
	put := func(bytes int) error {
		_, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, bytes)},
			grpc.UseCompressor(gzip.Name))
		return err
	}
	wantStatus(t, put(size), codes.Unknown, tooManyRequests)
	// A request that is first expanded and then refused is never charged at all.
	if peak := memory.peak.Load(); peak < memory.bytes/2 || peak > memory.bytes || len(e.room.proposed()) > 0 {
		t.Errorf("%d of %d bytes were held, and %d puts proposed", peak, memory.bytes, len(e.room.proposed()))
	}
	wantCode(t, put(size/32), codes.OK)
	eventually(t, "the memory is free", func() bool { return e.admission.Used(admission.Request) == 0 })
}

// feed offers a stream small events with the revisions from 1, until the test ends. It counts those that were taken.
func feed(t *testing.T, s *fakeStream, events, valueBytes int) (taken func() int) {
	frames := make([]WatchFrame, events)
	for i := range frames {
		frames[i] = eventFrame(t, int64(i+1), valueBytes)
	}
	var offered atomic.Int64
	go func() {
		for _, frame := range frames {
			select {
			case s.frames <- frame:
				offered.Add(1)
			case <-s.closed:
				return
			}
		}
	}()
	return func() int { return int(offered.Load()) - len(s.frames) }
}

// manyStreams leaves so little memory that even one stream does not count as few.
var manyStreams = withMemory(1 << 20)

func TestBacklog_AStreamThatIsNotReadLeavesLittleInGRPCAndGoesOn(t *testing.T) {
	t.Run("many streams", func(t *testing.T) { stallAndRead(t, manyStreams, 8<<10) })
	t.Run("few streams", func(t *testing.T) { stallAndRead(t, nil, 36<<10) })
}

// The client's window takes 64 KiB. What is sent beyond that waits in gRPC, and must not exceed backlog.
func stallAndRead(t *testing.T, configure func(*Config), backlog int64) {
	const events, window = 4000, 64 << 10
	for name, options := range map[string][]grpc.CallOption{"plain": nil, "compressed": {grpc.UseCompressor(gzip.Name)}} {
		t.Run(name, func(t *testing.T) {
			e := newReadyEdge(t, configure)
			sizes := new(wireSizes)
			conn, err := grpc.NewClient(e.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithStaticStreamWindowSize(window), grpc.WithStatsHandler(sizes))
			wantCode(t, err, codes.OK)
			defer conn.Close()
			client, err := pb.NewWatchClient(conn).Watch(within(t), options...)
			wantCode(t, err, codes.OK)
			s := e.watched(t)
			taken := feed(t, s, events, 100)
			// A response that is awaited is reserved, however small. A stream that is only slow passes the test too.
			held, quiet := -1, 0
			eventually(t, "the stream waits for its client", func() bool {
				connect(t, conn)
				quiet++
				if now := taken(); now != held || e.admission.Used(admission.Watch) == 0 {
					held, quiet = now, 0
				}
				return quiet >= 20 && held > window/200
			})
			for i := range int64(events) {
				if i == int64(held) && sizes.bytes.Load() > window+backlog {
					t.Errorf("%d responses of %d bytes were sent before the client read", held, sizes.bytes.Load())
				}
				if r, err := client.Recv(); err != nil || r.Events[0].Kv.ModRevision != i+1 {
					t.Fatalf("event %d: %v, %v", i+1, r, err)
				}
			}
			eventually(t, "the memory is free", func() bool { return e.admission.Used(admission.Watch) == 0 })
		})
	}
}

// wireSizes adds up the watch responses that a client has read, as they were on the wire.
type wireSizes struct{ bytes atomic.Int64 }

func (w *wireSizes) HandleRPC(_ context.Context, s stats.RPCStats) {
	if in, ok := s.(*stats.InPayload); ok {
		if _, watch := in.Payload.(*pb.WatchResponse); watch {
			w.bytes.Add(int64(in.WireLength))
		}
	}
}

func (*wireSizes) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*wireSizes) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*wireSizes) HandleConn(context.Context, stats.ConnStats)                       {}

func TestBacklog_AStreamThatWaitsEndsWithItsCall(t *testing.T) {
	e := newReadyEdge(t, nil)
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	_, err := pb.NewWatchClient(e.conn).Watch(ctx)
	wantCode(t, err, codes.OK)
	s := e.watched(t)
	taken := feed(t, s, 200, 1000)
	eventually(t, "the window is full", func() bool { return taken() > 60 && e.admission.Used(admission.Watch) > 0 })
	cancel()
	receive(t, s.closed)
	eventually(t, "the memory is free", func() bool { return e.admission.Used(admission.Watch) == 0 })
}

// On HTTP/2 the client's window, and not the kernel, decides how much is taken from a stream that is not read.
func TestBacklog_AJSONStreamThatIsNotReadHoldsOneResponseAndGoesOn(t *testing.T) {
	const events, valueBytes, window = 100, 3000, 64 << 10
	e := newReadyEdge(t, nil)
	p := serveTLS(t, e.ServeClients, false)
	client := p.http(t, "h2")
	client.Transport.(*http.Transport).HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: window}
	lines := p.watchJSON(t, client)
	s := e.watched(t)
	taken := feed(t, s, events, valueBytes)
	const textBytes = valueBytes * 4 / 3
	eventually(t, "the window is full", func() bool {
		return taken() >= window/textBytes && e.admission.Stats().ResponseBytes > 0
	})
	if held := e.admission.Stats().ResponseBytes; held > 3*textBytes || taken() > window/textBytes+4 {
		t.Errorf("%d responses were taken, and %d bytes are held", taken(), held)
	}
	for i := range events {
		line, err := lines.ReadString('\n')
		if err != nil || !strings.Contains(line, fmt.Sprintf(`"mod_revision":"%d"`, i+1)) {
			t.Fatalf("event %d: %.200s, %v", i+1, line, err)
		}
	}
	eventually(t, "the memory is free", func() bool { return e.admission.Stats().ResponseBytes == 0 })
}

// internal/jsonapi compares the text of all kinds of responses. This is about how they are framed.
func TestJSON_ALargeResponseIsOneLineOrOneMessage(t *testing.T) {
	const header = `"header":{"cluster_id":"5","member_id":"7","revision":"%d","raft_term":"3"}`
	e := newReadyEdge(t, nil)
	socket := dialSocket(t, e, "/v3/watch")
	socket.SetReadLimit(-1)
	wantCode(t, socket.Write(within(t), websocket.MessageText, []byte(aWatch)), codes.OK)
	streams := []*fakeStream{e.watched(t)}
	plain, err := httpClient.Post("http://"+e.addr+"/v3/watch", "application/json", strings.NewReader(aWatch))
	wantCode(t, err, codes.OK)
	defer plain.Body.Close()
	streams = append(streams, e.watched(t))
	lines := bufio.NewReader(plain.Body)
	expect := func(want string) {
		t.Helper()
		if line, err := lines.ReadString('\n'); err != nil || line != want+"\n" {
			t.Fatalf("a line of %d bytes, want %d: %.200s, %v", len(line), len(want)+1, line, err)
		}
		if _, message, err := socket.Read(within(t)); err != nil || !bytes.Equal(message, []byte(want)) {
			t.Fatalf("a message of %d bytes, want %d: %.200s, %v", len(message), len(want), message, err)
		}
	}
	expect(fmt.Sprintf(`{"result":{`+header+`,"created":true}}`, 4))
	for _, size := range []int{200 << 10, 10, 40 << 10, 40 << 10} {
		for _, s := range streams {
			s.frames <- eventFrame(t, 5, size)
		}
		expect(fmt.Sprintf(`{"result":{`+header+`,"events":[{"kv":{"key":"aw==","mod_revision":"5","value":"%s"}}]}}`, 5,
			base64.StdEncoding.EncodeToString(make([]byte, size))))
	}

	largeRange(e, 200<<10)
	want := fmt.Sprintf(`{`+header+`,"kvs":[{"key":"aw==","value":"%s"}]}`, 1,
		base64.StdEncoding.EncodeToString(make([]byte, 200<<10)))
	if code, text := postJSON(t, e, "/v3/kv/range", aRange); code != http.StatusOK || text != want {
		t.Errorf("a range: %d, %.200s", code, text)
	}
	socket = dialSocket(t, e, "/v3/kv/range")
	socket.SetReadLimit(-1)
	wantCode(t, socket.Write(within(t), websocket.MessageText, []byte(aRange)), codes.OK)
	if _, message, err := socket.Read(within(t)); err != nil || string(message) != want {
		t.Errorf("a range over a websocket: %.200s, %v", message, err)
	}
	eventually(t, "the memory is free", func() bool { return e.admission.Stats().ResponseBytes == 0 })
}

func (*peakMemory) CapacityMax() int64    { return math.MaxInt64 }
func (*peakMemory) State() (int64, int64) { return 0, math.MaxInt64 }
func (*peakMemory) Unused() int64         { return math.MaxInt64 }
