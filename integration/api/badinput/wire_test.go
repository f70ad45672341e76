//go:build slow

package badinput

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"troupe/integration/harness"
)

// rawCodec sends bytes as they are.
type rawCodec struct{ encoding.CodecV2 }

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}

var unaryMethods = []string{
	"/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn",
	"/etcdserverpb.KV/Compact", "/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.Lease/LeaseRevoke",
	"/etcdserverpb.Lease/LeaseTimeToLive", "/etcdserverpb.Lease/LeaseLeases", "/etcdserverpb.Maintenance/Status",
	"/etcdserverpb.Maintenance/HashKV", "/etcdserverpb.Maintenance/Alarm", "/etcdserverpb.Cluster/MemberList",
	"/etcdserverpb.Nothing/Nothing", "/etcdserverpb.KV/Nothing", "/grpc.health.v1.Health/Check",
}

// randomBytes returns the same bytes for the same seed and length.
func randomBytes(seed uint64, length int) []byte {
	random, out := rand.New(rand.NewPCG(seed, uint64(length))), make([]byte, length)
	for i := range out {
		out[i] = byte(random.Uint32())
	}
	return out
}

func TestBadInput_RandomBytesAsMessages(t *testing.T) {
	t.Parallel()
	truncated, err := proto.Marshal(&pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{
		RequestPut: &pb.PutRequest{Key: []byte("key"), Value: []byte("value")},
	}}}})
	if err != nil {
		t.Fatal(err)
	}
	surviving(t, func(s *harness.Server) {
		conn := s.Conn(t)
		for i, method := range unaryMethods {
			for n := range 40 {
				payload := randomBytes(uint64(i), n*7)
				if n < len(truncated) && n%2 == 0 {
					payload = truncated[:len(truncated)-n]
				}
				var reply []byte
				err := conn.Invoke(harness.Context(t, limit), method, payload, &reply, grpc.ForceCodecV2(rawCodec{}))
				if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
					t.Fatalf("%s with %x: %v", method, payload, err)
				}
			}
		}
	})
}

func TestBadInput_ManyClientVersionsDoNotGrowTheMetricsWithoutBound(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	harness.TroupeOnly(t, "etcd keeps one series for each text that a client calls its version")
	surviving(t, func(s *harness.Server) {
		conn := s.Conn(t)
		for n := range 3000 {
			ctx := metadata.AppendToOutgoingContext(harness.Context(t, limit), "client-api-version", fmt.Sprint("v", n))
			if _, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("a")}); err != nil {
				t.Fatalf("range: %v", err)
			}
		}
		r, err := (&http.Client{Timeout: limit}).Get(s.URL + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		if err != nil {
			t.Fatal(err)
		}
		if n := bytes.Count(text, []byte("\netcd_server_client_requests_total{")); n == 0 || n > 500 {
			t.Errorf("%d series from invented client versions", n)
		}
	})
}

const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

func TestBadInput_GarbageAndHalfOpenConnections(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	random := randomBytes(0, 100_000)
	texts := map[string][]byte{
		"nothing": nil, "half a preface": []byte(preface[:10]), "preface only": []byte(preface),
		"preface and random": append([]byte(preface), random...), "random": random,
		"TLS hello":        {0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01, 0xfc, 0x03, 0x03},
		"HTTP without end": []byte("GET /health HTTP/1.1\r\nHost: a\r\nX-Long: "),
		"HTTP nonsense":    []byte("NONSENSE\r\n\r\n"), "zeros": make([]byte, 100_000),
		"frame of 16 MiB": append([]byte(preface), 0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1),
		"settings and headers without end": append([]byte(preface), 0, 0, 0, 4, 0, 0, 0, 0, 0,
			0, 0, 1, 1, 0, 0, 0, 0, 1, 0x82),
	}
	surviving(t, func(s *harness.Server) {
		var open []net.Conn
		for name, text := range texts {
			for range 20 { // some closed at once, some left open until the end
				conn, err := net.Dial("tcp", s.Endpoint())
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				if err := conn.SetWriteDeadline(time.Now().Add(10 * time.Second)); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				_, _ = conn.Write(text) // the server may close at any moment
				if len(open)%2 == 0 {
					conn.Close()
				}
				open = append(open, conn)
			}
		}
		ctx := harness.Context(t, 10*time.Second)
		if _, err := pb.NewKVClient(s.Conn(t)).Range(ctx, &pb.RangeRequest{Key: []byte("a")}); err != nil {
			t.Errorf("with %d broken connections: %v", len(open), err)
		}
		for _, conn := range open {
			conn.Close()
		}
	})
}

// The peer port is as public as the client port.
func TestBadInput_GarbageOnThePeerPort(t *testing.T) {
	harness.Slow(t)
	t.Parallel()
	surviving(t, func(s *harness.Server) {
		address := s.PeerURL[len("http://"):]
		for _, text := range []string{
			"", "\x00\x00\x00", preface, "GET /raft/stream/message/1 HTTP/1.1\r\n\r\n",
			"POST /raft HTTP/1.1\r\nContent-Length: 5\r\n\r\nhello",
			"POST /raft/snapshot HTTP/1.1\r\nContent-Length: 9\r\n\r\n123456789",
		} {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatalf("peer port: %v", err)
			}
			_, _ = conn.Write([]byte(text)) // as above
			conn.Close()
		}
	})
}
