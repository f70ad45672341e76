package gateway

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"troupe/proto"
)

// countedConn counts what comes.
type countedConn struct {
	net.Conn
	came *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.came.Add(int64(n))
	return n, err
}

// What a few bytes of a request expand to is bounded as if the client had sent that.
func TestCompression_WorksInBothDirections(t *testing.T) {
	const size = 1 << 20
	e := newReadyEdge(t, nil)
	largeReads(e, size)
	var came atomic.Int64
	conn, err := grpc.NewClient(e.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.UseCompressor(gzip.Name)),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			return countedConn{c, &came}, err
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	kv := pb.NewKVClient(conn)
	if _, err := kv.Range(within(t), &pb.RangeRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	if n := came.Load(); n > size/100 {
		t.Errorf("an answer of %d zeros came in %d bytes", size, n)
	}
	expanded := 64 << 20
	if testing.Short() {
		expanded = 4 << 20 // twice the limit
	}
	_, err = kv.Put(within(t), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, expanded)})
	if status.Code(err) != codes.ResourceExhausted {
		t.Errorf("%d bytes in one compressed request: %v", expanded, err)
	}
	renewals, err := pb.NewLeaseClient(conn).LeaseKeepAlive(within(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := renewals.Send(&pb.LeaseKeepAliveRequest{ID: 7}); err != nil {
		t.Fatal(err)
	}
	if r, err := renewals.Recv(); err != nil || r.ID != 7 {
		t.Errorf("a renewal on a stream: %v, %v", r, err)
	}
}

func TestCompression_AnUnreadResponseStaysInTheBudget(t *testing.T) {
	e := newReadyEdge(t, nil)
	value := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value[:1<<20]) // the rest compresses to next to nothing
	e.room.set(func() { e.room.keys["k"] = &mvccpb.KeyValue{Key: []byte("k"), Value: value, ModRevision: 1} })
	call, err := dialGRPC(t, e).NewStream(within(t), &grpc.StreamDesc{}, "/etcdserverpb.KV/Range",
		grpc.UseCompressor(gzip.Name))
	wantCode(t, err, codes.OK)
	wantCode(t, call.SendMsg(&pb.RangeRequest{Key: []byte("k")}), codes.OK)
	eventually(t, "the compressed size stays reserved after the handler has returned", func() bool {
		held := e.admission.Stats().ResponseBytes
		return e.admission.Limits.Requests.Open() == 0 && held >= 1<<20 && held < 2<<20
	})
	var response pb.RangeResponse
	wantCode(t, call.RecvMsg(&response), codes.OK)
	if len(response.Kvs) != 1 || !bytes.Equal(response.Kvs[0].Value, value) {
		t.Error("the value has changed")
	}
	eventually(t, "the memory is free", func() bool { return e.admission.Stats().ResponseBytes == 0 })
}

// The value appears only at apply, so nothing was reserved for it. Only six copies would fit.
func TestCompression_ResponsesToWritesShareAValueOrGoUncompressed(t *testing.T) {
	const writes, size = 12, 2 << 20
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	body := encode(t, &pb.PutResponse{PrevKv: &mvccpb.KeyValue{Value: value}})
	for name, c := range map[string]struct {
		options []grpc.CallOption
		copies  int64
	}{"plain": {nil, 1}, "compressed": {[]grpc.CallOption{grpc.UseCompressor(gzip.Name)}, 6}} {
		t.Run(name, func(t *testing.T) {
			e := newReadyEdge(t, withMemory(6*size))
			e.room.set(func() {
				e.room.proposeFn = func(*pb.InternalRaftRequest) (*proto.Result, error) {
					return &proto.Result{Revision: 2, Body: proto.Body{Pieces: [][]byte{body}}}, nil
				}
			})
			var calls []grpc.ClientStream
			for range writes {
				call, err := dialGRPC(t, e).NewStream(within(t), &grpc.StreamDesc{}, "/etcdserverpb.KV/Put", c.options...)
				wantCode(t, err, codes.OK)
				wantCode(t, call.SendMsg(&pb.PutRequest{Key: []byte("k"), PrevKv: true}), codes.OK)
				calls = append(calls, call)
				eventually(t, "the response waits for its client", func() bool {
					return len(e.room.proposed()) == len(calls) && e.admission.Limits.Requests.Open() == 0
				})
			}
			if held := e.admission.Stats().ResponseBytes; held < size || held > c.copies*size*101/100 {
				t.Errorf("%d bytes are held", held)
			}
			for _, call := range calls {
				var response pb.PutResponse
				if err := call.RecvMsg(&response); err != nil || !bytes.Equal(response.PrevKv.GetValue(), value) {
					t.Fatalf("the value has not arrived: %v", err)
				}
			}
			eventually(t, "the memory is free", func() bool { return e.admission.Stats().ResponseBytes == 0 })
		})
	}
}
