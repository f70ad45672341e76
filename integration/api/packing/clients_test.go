//go:build slow

package packing

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
)

// transport opens a stream with one request.
type transport struct {
	name string
	open func(t *testing.T, s *harness.Server, m method, request proto.Message) receiver
}

// receiver decodes the next unit of its transport, which must be one whole message.
type receiver func(into proto.Message)

type method struct{ grpc, path string }

var (
	watchMethod   = method{pb.Watch_Watch_FullMethodName, "/v3/watch"}
	observeMethod = method{"/v3electionpb.Election/Observe", "/v3/election/observe"}

	plainGRPC     = overGRPC("grpc")
	dataFrames    = transport{"data", openDataFrames}
	chunks        = transport{"chunks", openChunks}
	frames        = transport{"frames", openFrames}
	allTransports = []transport{plainGRPC, dataFrames, overGRPC("gzip", grpc.UseCompressor(gzip.Name)), chunks, frames}
)

func overGRPC(name string, options ...grpc.CallOption) transport {
	return transport{name, func(t *testing.T, s *harness.Server, m method, request proto.Message) receiver {
		both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
		stream, err := s.Conn(t).NewStream(harness.Context(t, waitTimeout), both, m.grpc, options...)
		must(t, err)
		must(t, stream.SendMsg(request))
		must(t, stream.CloseSend())
		return func(into proto.Message) { must(t, stream.RecvMsg(into)) }
	}}
}

// socket is an HTTP/1.1 connection after the header of its response.
type socket struct {
	net.Conn
	t    *testing.T
	from *bufio.Reader
}

// connect offers those protocols under TLS.
func connect(t *testing.T, s *harness.Server, protocols ...string) net.Conn {
	_, address, _ := strings.Cut(s.URL, "://")
	conn, err := net.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	if s.TLS != nil {
		config := s.TLS.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address)
		config.NextProtos = protocols
		conn = tls.Client(conn, config)
	}
	must(t, conn.SetDeadline(time.Now().Add(waitTimeout)))
	return conn
}

func dial(t *testing.T, s *harness.Server, request string) *socket {
	conn := connect(t, s)
	_, err := io.WriteString(conn, request)
	must(t, err)
	c := &socket{conn, t, bufio.NewReader(conn)}
	if status := c.line(); !strings.Contains(status, " 200 ") && !strings.Contains(status, " 101 ") {
		t.Fatal(status)
	}
	for header := c.line(); header != ""; {
		header = c.line()
	}
	return c
}

func (c *socket) line() string {
	line, err := c.from.ReadString('\n')
	must(c.t, err)
	return strings.TrimSpace(line)
}

func (c *socket) take(n uint64) []byte {
	b := make([]byte, n)
	_, err := io.ReadFull(c.from, b)
	must(c.t, err)
	return b
}

func decode(t *testing.T, unit []byte, into proto.Message) {
	var line struct{ Result json.RawMessage }
	if err := json.Unmarshal(unit, &line); err != nil {
		t.Fatalf("%d bytes that came together are not one message: %v", len(unit), err)
	}
	must(t, protojson.Unmarshal(line.Result, into))
}

func encode(t *testing.T, m proto.Message) []byte {
	text, err := protojson.Marshal(m)
	must(t, err)
	return text
}

func post(t *testing.T, s *harness.Server, m method, request proto.Message) *socket {
	body := encode(t, request)
	const format = "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s"
	return dial(t, s, fmt.Sprintf(format, m.path, len(body), body))
}

func openChunks(t *testing.T, s *harness.Server, m method, request proto.Message) receiver {
	return post(t, s, m, request).receiveChunk
}

func (c *socket) receiveChunk(into proto.Message) {
	var chunk []byte
	for len(chunk) == 0 {
		chunk = c.chunk()
	}
	decode(c.t, chunk, into)
}

func (c *socket) chunk() []byte {
	size, err := strconv.ParseUint(c.line(), 16, 32)
	must(c.t, err)
	return bytes.TrimSpace(c.take(size + 2))
}

// The first bytes of websocket frames that are not fragments.
const textFrame, closeFrame, pingFrame, pongFrame = 0x81, 0x88, 0x89, 0x8a

func upgrade(t *testing.T, s *harness.Server, m method, request proto.Message) *socket {
	c := dial(t, s, "GET "+m.path+" HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
	c.sendFrame(textFrame, encode(t, request))
	return c
}

// sendFrame masks with zeros.
func (c *socket) sendFrame(kind byte, payload []byte) {
	const masked = 0x80
	header := []byte{kind, masked | byte(len(payload))}
	if len(payload) > 125 {
		header = binary.BigEndian.AppendUint16([]byte{kind, masked | 126}, uint16(len(payload)))
	}
	_, err := c.Write(append(append(header, 0, 0, 0, 0), payload...))
	must(c.t, err)
}

func (c *socket) frame(kind byte) []byte {
	header := c.take(2)
	if header[0] != kind {
		c.t.Fatalf("a frame begins with %#x, want %#x", header[0], kind)
	}
	switch header[1] {
	case 126:
		return c.take(uint64(binary.BigEndian.Uint16(c.take(2))))
	case 127:
		return c.take(binary.BigEndian.Uint64(c.take(8)))
	}
	return c.take(uint64(header[1]))
}

func (c *socket) receiveFrame(into proto.Message) { decode(c.t, c.frame(textFrame), into) }

func openFrames(t *testing.T, s *harness.Server, m method, request proto.Message) receiver {
	return upgrade(t, s, m, request).receiveFrame
}

// watchRequest asks for the test's keys.
func watchRequest(t *testing.T, from int64) *pb.WatchRequest {
	create := &pb.WatchCreateRequest{Key: []byte(t.Name() + "/"), RangeEnd: []byte(t.Name() + "0"), StartRevision: from}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}

// watch returns when the watch is confirmed.
func (via transport) watch(t *testing.T, s *harness.Server, from int64) receiver {
	receive := via.open(t, s, watchMethod, watchRequest(t, from))
	if r := receive.next(); !r.Created || r.Canceled {
		t.Fatalf("the watch begins with %v", r)
	}
	return receive
}

func (receive receiver) next() *pb.WatchResponse {
	r := new(pb.WatchResponse)
	receive(r)
	return r
}
