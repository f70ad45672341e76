package gateway

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"troupe/actors/actorstest"
	"troupe/proto"
)

const tooManyRequests = "etcdserver: too many requests"

// blockReads makes ranges of the fake wait until the result is called.
func blockReads(t *testing.T, e *edge) (letGo func()) {
	t.Helper()
	wait := make(chan struct{})
	letGo = sync.OnceFunc(func() { close(wait) })
	t.Cleanup(letGo)
	e.room.set(func() {
		e.room.rangeHook = func(r *pb.RangeRequest) {
			if string(r.Key) == "k" { // the health check reads too
				e.room.blockedReads.Add(1)
				<-wait
			}
		}
	})
	return letGo
}

// flood sends n gets, and waits until blockReads holds them. The count of open requests would not tell that, because it
// includes a get that may still be refused.
func flood(t *testing.T, e *edge, n int) (ended func()) {
	t.Helper()
	var wait sync.WaitGroup
	for range n {
		wait.Go(func() {
			if _, err := pb.NewKVClient(e.conn).Range(within(t), &pb.RangeRequest{Key: []byte("k")}); err != nil {
				t.Errorf("an admitted get: %v", err)
			}
		})
	}
	eventually(t, "the gets are in flight", func() bool { return e.room.blockedReads.Load() == int64(n) })
	return wait.Wait
}

// wantPage checks that a page has the lines.
func wantPage(t *testing.T, e *edge, path string, lines ...string) {
	t.Helper()
	code, body := get(t, e, path)
	if code != http.StatusOK {
		t.Errorf("%s: code %d", path, code)
	}
	for _, line := range lines {
		if !strings.Contains(body, line+"\n") {
			t.Errorf("%s has no line %q", path, line)
		}
	}
}

// However many reads and puts are in flight, leases are renewed, and operators and probes are answered.
func TestOverload_FloodOfRequestsIsRefusedAndLeavesLeasesAlone(t *testing.T) {
	e := newReadyEdge(t, nil)
	letGo := blockReads(t, e)
	ended := flood(t, e, manyCalls)
	leaveMemory(t, e, 0)
	ctx := within(t)
	for range 3 {
		_, err := pb.NewKVClient(e.conn).Put(ctx, &pb.PutRequest{Key: []byte("k")})
		wantStatus(t, err, codes.Unknown, tooManyRequests)
	}
	stream, err := pb.NewKVClient(e.conn).RangeStream(ctx, &pb.RangeRequest{Key: []byte("k")})
	if err == nil {
		_, err = stream.Recv()
	}
	wantStatus(t, err, codes.Unknown, tooManyRequests)

	leases := pb.NewLeaseClient(e.conn)
	granted, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60})
	if err != nil {
		t.Fatalf("grant: %v", err)
	}
	renewals, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for range 10 {
		if err := renewals.Send(&pb.LeaseKeepAliveRequest{ID: granted.ID}); err != nil {
			t.Fatal(err)
		}
		if r, err := renewals.Recv(); err != nil || r.TTL != 60 {
			t.Fatalf("renewal: %v %v", r, err)
		}
	}
	if _, err := pb.NewMaintenanceClient(e.conn).Status(ctx, &pb.StatusRequest{}); err != nil {
		t.Errorf("status: %v", err)
	}
	if _, err := healthpb.NewHealthClient(e.conn).Check(ctx, &healthpb.HealthCheckRequest{}); err != nil {
		t.Errorf("gRPC health: %v", err)
	}
	wantPage(t, e, "/health")
	// A call gives its place back behind its answer.
	eventually(t, "only the renewals have a place", func() bool { return e.admission.Limits.Leases.Open() == 1 })
	wantPage(t, e, "/metrics", `troupe_gateway_open{kind="request"} 32`,
		`troupe_gateway_rejected_total{kind="request"} 4`, `troupe_gateway_open{kind="lease_request"} 1`,
		`grpc_server_handled_total{grpc_code="Unknown",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 3`,
		`grpc_server_started_total{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 3`)
	letGo()
	ended()
	eventually(t, "all places are free again", func() bool { return e.admission.Limits.Requests.Open() == 0 })
	if _, err := pb.NewKVClient(e.conn).Put(ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Errorf("a put after the flood: %v", err)
	}
}

// A bound on one connection keeps a client from the places of others, and from nothing that leases need.
func TestOverload_OneConnectionCannotHaveAllPlaces(t *testing.T) {
	e := newReadyEdge(t, nil)
	other := dialGRPC(t, e)
	connect(t, other)
	letGo := blockReads(t, e)
	ended := flood(t, e, manyCalls)
	leaveMemory(t, e, 0)
	ctx := within(t)
	_, err := pb.NewKVClient(e.conn).Put(ctx, &pb.PutRequest{Key: []byte("k")})
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	if _, err := pb.NewLeaseClient(e.conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60}); err != nil {
		t.Errorf("grant on the full connection: %v", err)
	}
	if _, err := pb.NewKVClient(other).Put(ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Errorf("put on another connection: %v", err)
	}
	wantPage(t, e, "/metrics", `troupe_gateway_rejected_total{kind="request"} 1`)
	letGo()
	ended()
}

// connect has a connection kept, by making a call on it.
func connect(t *testing.T, c *grpc.ClientConn) {
	t.Helper()
	_, err := pb.NewMaintenanceClient(c).Status(within(t), &pb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
}

// dialGRPC opens one more connection, made at the first call.
func dialGRPC(t *testing.T, e *edge) *grpc.ClientConn {
	t.Helper()
	conn, err := newFixedWindowClient(e.addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestOverload_WatchStreamsAreBounded(t *testing.T) {
	e := newReadyEdge(t, nil)
	connect(t, e.conn)
	var cancels []context.CancelFunc
	open := func() (pb.Watch_WatchClient, error) {
		ctx, cancel := context.WithCancel(within(t))
		cancels = append(cancels, cancel)
		w, err := pb.NewWatchClient(e.conn).Watch(ctx)
		if err == nil {
			err = w.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
				CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")}}})
		}
		if err == nil || errors.Is(err, io.EOF) {
			_, err = w.Recv()
		}
		return w, err
	}
	for range 2 {
		if _, err := open(); err != nil {
			t.Fatal(err)
		}
	}
	release := leaveMemory(t, e, 0)
	_, err := open()
	wantStatus(t, err, codes.Unknown, tooManyRequests)
	if _, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Errorf("a put beside the streams: %v", err)
	}
	cancels[0]()
	eventually(t, "a place is free", func() bool { return e.admission.Limits.Streams.Open() == 1 })
	release()
	if _, err := open(); err != nil {
		t.Errorf("a stream after the shortage: %v", err)
	}
}

// Connections beyond the bound get refusals, but serve operators and probes, and places come back.
func TestOverload_ConnectionsAreBounded(t *testing.T) {
	e := newBoundedEdge(t, nil, connectionsFor(2))
	e.ready()
	put := func(c *grpc.ClientConn) error {
		_, err := pb.NewKVClient(c).Put(within(t), &pb.PutRequest{Key: []byte("k")})
		return err
	}
	second := dialGRPC(t, e)
	for _, c := range []*grpc.ClientConn{e.conn, second} {
		if err := put(c); err != nil {
			t.Fatal(err)
		}
	}
	for range 5 {
		tooMany := dialGRPC(t, e)
		wantStatus(t, put(tooMany), codes.Unknown, tooManyRequests)
		connect(t, tooMany)
		_ = tooMany.Close() // else it tries again, and takes the place that is freed below
	}
	wantPage(t, e, "/health")
	eventually(t, "two are left", func() bool { return e.admission.Limits.GRPC.Open() == 2 })
	wantPage(t, e, "/metrics", `troupe_gateway_open{kind="grpc_connection"} 2`)
	if n := strings.Count(e.log.String(), `"kind":"grpc_connection"`); n < 1 || n > 5 {
		t.Errorf("%d lines about the connections", n)
	}
	_ = second.Close()
	eventually(t, "a place is free", func() bool { return e.admission.Limits.GRPC.Open() == 1 })
	if err := put(dialGRPC(t, e)); err != nil {
		t.Errorf("a put on a new connection: %v", err)
	}
}

func TestOverload_MaxConcurrentStreamsIsHonoured(t *testing.T) {
	const bound = 4
	e := newReadyEdge(t, func(c *Config) { c.ConcurrentStreamsMax = bound })
	letGo := blockReads(t, e)
	ended := flood(t, e, bound)
	short, cancel := context.WithTimeout(within(t), 50*time.Millisecond)
	defer cancel()
	// The client knows the bound and keeps its call back.
	_, err := pb.NewKVClient(e.conn).Put(short, &pb.PutRequest{Key: []byte("k")})
	if status.Code(err) != codes.DeadlineExceeded || len(e.room.proposed()) != 0 {
		t.Errorf("the call beyond the bound: %v", err)
	}
	letGo()
	ended()
	if _, err := pb.NewKVClient(e.conn).Put(within(t), &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Error(err)
	}
}

func TestOverload_MetadataIsBounded(t *testing.T) {
	e := newReadyEdge(t, nil)
	large := metadata.AppendToOutgoingContext(within(t), "token", strings.Repeat("x", headerListBytesMax))
	if _, err := pb.NewKVClient(e.conn).Put(large, &pb.PutRequest{Key: []byte("k")}); err == nil {
		t.Error("a call with too much metadata was served")
	}
	some := metadata.AppendToOutgoingContext(within(t), "token", strings.Repeat("x", 16<<10))
	if _, err := pb.NewKVClient(dialGRPC(t, e)).Put(some, &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Errorf("a call with a large token: %v", err)
	}
}

// largeReads makes each range of the fake answer that many bytes.
func largeReads(e *edge, bytes int) {
	e.room.set(func() {
		e.room.rangeFn = func(*pb.RangeRequest) (*proto.Result, error) {
			// Field 15 with its length, which a RangeResponse does not have: a client skips it.
			head := append([]byte{15<<3 | 2}, byte(bytes)|0x80, byte(bytes>>7)|0x80, byte(bytes>>14)|0x80, byte(bytes>>21))
			return &proto.Result{Revision: 2, Body: proto.Body{Pieces: [][]byte{head, make([]byte, bytes)}}}, nil
		}
	})
}

// A client that asks for large answers and reads none holds bounded memory, keeps others waiting, not renewals, and
// gives all back when it leaves.
func TestOverload_ClientThatNeverReadsIsBoundedAndGivesBack(t *testing.T) {
	const size, bound = 4 << 20, 17 << 20 // three leave too little for a fourth, whoever asks
	e := newReadyEdge(t, withMemory(bound))
	largeReads(e, size)
	deaf := dialGRPC(t, e)
	for range 10 {
		stream, err := deaf.NewStream(within(t), &grpc.StreamDesc{ServerStreams: true}, "/etcdserverpb.KV/Range",
			grpc.MaxCallRecvMsgSize(2*size))
		if err != nil {
			t.Fatal(err)
		}
		if err := stream.SendMsg(&pb.RangeRequest{Key: []byte("k")}); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the bound is reached and the rest waits", func() bool {
		n := e.admission.Stats()
		return n.ResponseBytes > 3*size && n.Waiting == 7
	})
	if clients := e.Clients(10); len(clients) == 0 || clients[0].BytesInFlight <= 3*size {
		t.Errorf("the client does not stand first: %+v", clients)
	}
	waits := make(chan error, 1)
	go func() {
		_, err := pb.NewKVClient(e.conn).Range(within(t), &pb.RangeRequest{Key: []byte("k")},
			grpc.MaxCallRecvMsgSize(2*size))
		waits <- err
	}()
	eventually(t, "another reader waits", func() bool { return e.admission.Stats().Waiting == 8 })
	if _, err := pb.NewLeaseClient(e.conn).LeaseGrant(within(t), &pb.LeaseGrantRequest{TTL: 60}); err != nil {
		t.Errorf("grant: %v", err)
	}
	_ = deaf.Close()
	if err := <-waits; err != nil {
		t.Errorf("the reader that waited: %v", err)
	}
	eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	if n := e.admission.Stats(); n.HighWater > bound {
		t.Errorf("%d bytes were in flight, the bound is %d", n.HighWater, bound)
	}
}

// Without a disconnect, a client that reads nothing is closed when others have waited for long, who then get theirs.
func TestOverload_StalledReaderIsClosedOnlyWhileOthersWait(t *testing.T) {
	const size = 3 << 20
	clock := actorstest.NewManualClock()
	e := newReadyEdge(t, func(c *Config) { smallMemory(c); useClock(c, clock) })
	largeReads(e, size)
	deaf := dialGRPC(t, e)
	stream, err := deaf.NewStream(within(t), &grpc.StreamDesc{ServerStreams: true}, "/etcdserverpb.KV/Range",
		grpc.MaxCallRecvMsgSize(2*size))
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.SendMsg(&pb.RangeRequest{Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	awaitInFlight(t, e, size)
	// A late write or a delayed TCP acknowledgement would look like a client that reads.
	eventually(t, "the client's window is full", func() bool { return e.conns.list()[0].Output().Delivered >= 64<<10 })
	for range 5 {
		clock.Advance(time.Minute)
		connect(t, e.conn)
	}
	if e.admission.Stats().ResponseBytes < size {
		t.Fatal("it was evicted though nobody waits")
	}
	waits := make(chan error, 1)
	go func() {
		reading := pb.NewKVClient(dialGRPC(t, e))
		_, err := reading.Range(within(t), &pb.RangeRequest{Key: []byte("k")}, grpc.MaxCallRecvMsgSize(2*size))
		waits <- err
	}()
	eventually(t, "another waits", func() bool { return e.admission.Stats().Waiting == 1 })
	eventually(t, "it is evicted", func() bool {
		if strings.Contains(e.log.String(), "client does not read its answers") {
			return true
		}
		if _, armed := clock.Next(); armed {
			clock.Advance(3 * time.Second)
		}
		return false
	})
	if err := <-waits; err != nil {
		t.Errorf("who waited for it gets %v", err)
	}
	eventually(t, "all bytes are back", func() bool { return e.admission.Stats().ResponseBytes == 0 })
	wantPage(t, e, "/metrics", "troupe_gateway_stalled_connections_total 1", `troupe_actor_instances{kind="gateway"} 1`)
}

func TestClients_ShowWhatEachConnectionDoes(t *testing.T) {
	e := newReadyEdge(t, nil)
	ctx := within(t)
	leases := pb.NewLeaseClient(e.conn)
	renewals, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for id := range int64(3) {
		if err := renewals.Send(&pb.LeaseKeepAliveRequest{ID: 40 + id}); err != nil {
			t.Fatal(err)
		}
		if _, err := renewals.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	clients := e.Clients(10)
	if len(clients) != 1 {
		t.Fatalf("%+v", clients)
	}
	c := clients[0]
	if c.ID == 0 || c.Protocol != "grpc" || c.Calls != 1 || c.Streams != 1 || !strings.HasPrefix(c.Remote, "127.") ||
		len(c.Leases) != 3 || c.Leases[0] != 40 || time.Since(c.Since) > time.Minute {
		t.Errorf("%+v", c)
	}
	if len(e.Clients(0)) != 0 {
		t.Error("more than the most that was asked for")
	}
	conn := e.conns.list()[0]
	for id := range proto.LeaseID(10 * leasesNotedMax) {
		conn.noteLease(id)
	}
	if n := len(conn.notedLeases()); n > leasesNotedMax {
		t.Errorf("%d leases are remembered", n)
	}
}
