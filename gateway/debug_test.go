package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"troupe/actors"
	"troupe/proto"
)

const serviceIntrospect = "troupe.introspect.v1.Introspect"

// introspect asks the Introspect service.
func introspect(t *testing.T, addr string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func getPicture(t *testing.T, conn *grpc.ClientConn, in *proto.IntrospectRequest) (*proto.IntrospectPicture, error) {
	t.Helper()
	out := new(proto.IntrospectPicture)
	err := conn.Invoke(within(t), "/"+serviceIntrospect+"/Get", in, out)
	return out, err
}

func watchPictures(ctx context.Context, t *testing.T, conn *grpc.ClientConn,
	in *proto.IntrospectRequest) grpc.ClientStream {
	t.Helper()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/"+serviceIntrospect+"/Watch")
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.SendMsg(in); err != nil {
		t.Fatal(err)
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	return stream
}

// busyActor stays in its first turn until release is closed.
type busyActor struct{ began, release chan struct{} }

func (busyActor) Start(actors.Self[int]) error { return nil }
func (busyActor) Stop()                        {}
func (b busyActor) Handle(actors.Self[int], []int) {
	close(b.began)
	<-b.release
}

// busySystem has one actor, "raft", which is busy until the test ends.
func busySystem(t *testing.T) *actors.System {
	t.Helper()
	sys, busy := actors.NewSystem(actors.Config{Name: "busy"}), busyActor{make(chan struct{}), make(chan struct{})}
	ref, err := sys.Spawn(actors.Spec[int]{Name: "raft", Behavior: func() actors.Behavior[int] { return busy },
		Policy: actors.Reject[int](actors.Bound{Messages: 8, Bytes: 4096})})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		close(busy.release)
		_ = ref.Stop(context.Background())
	})
	if err := ref.Tell(actors.Normal, 1); err != nil {
		t.Fatal(err)
	}
	receive(t, busy.began)
	return sys
}

func TestDebugActors_ListsEveryReleasedLimit(t *testing.T) {
	_, body := get(t, newReadyEdge(t, nil), "/debug/actors?format=json")
	for name := range strings.FieldsSeq(`request operator_request lease_request turn stream snapshot grpc_connection
		json_connection http_connection metrics_connection request_bytes control_bytes txn_bytes`) {
		if !strings.Contains(body, `{"name":"`+name+`","open":`) {
			t.Errorf("no gate %s in %s", name, body)
		}
	}
}

func TestDebugActors_WithoutAnActorSystem(t *testing.T) {
	empty := newReadyEdge(t, nil)
	if _, body := get(t, empty, "/debug/actors?format=json"); !strings.Contains(body, `"actors":[]`) {
		t.Errorf("no actors: %s", body)
	}
}

func TestIntrospect_StreamsAreBoundedAndEndWithTheMember(t *testing.T) {
	p := newReadyEdge(t, nil)
	conn := introspect(t, p.addr)
	ctx, cancel := context.WithCancel(within(t))
	defer cancel()
	var streams []grpc.ClientStream
	for range 64 {
		stream := watchPictures(ctx, t, conn, &proto.IntrospectRequest{})
		if err := stream.RecvMsg(new(proto.IntrospectPicture)); err != nil {
			t.Fatal(err)
		}
		streams = append(streams, stream)
	}
	refused := watchPictures(ctx, t, conn, &proto.IntrospectRequest{})
	if err := refused.RecvMsg(new(proto.IntrospectPicture)); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("one stream too many: %v", err)
	}
	if _, err := getPicture(t, conn, &proto.IntrospectRequest{}); err != nil {
		t.Errorf("Get beside the streams: %v", err)
	}
	p.Drain()
	for _, stream := range streams {
		var err error
		for err == nil {
			err = stream.RecvMsg(new(proto.IntrospectPicture))
		}
		if status.Code(err) != codes.Unavailable {
			t.Fatalf("a stream ended with %v", err)
		}
	}
}

// TestDebugPort_TakesThePagesAndStaysOpenInADrain: with a port of their own they are not on the client port, and
// nothing but metrics and health is on a metrics port.
func TestDebugPort_TakesThePagesAndStaysOpenInADrain(t *testing.T) {
	moved := newReadyEdge(t, func(c *Config) { c.Actors, c.DebugElsewhere, c.Profiling = busySystem(t), true, true })
	serve := func(with func(net.Listener) error) (addr string, done chan error) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		done = make(chan error, 1)
		go func() { done <- with(l) }()
		return l.Addr().String(), done
	}
	fetch := func(addr, path string) int {
		r, err := httpClient.Get("http://" + addr + path)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		return r.StatusCode
	}
	debug, done := serve(moved.ServeDebug)
	metrics, _ := serve(moved.ServeMetrics)
	expect := func(want []int, paths ...string) {
		t.Helper()
		for _, path := range paths {
			if got := []int{fetch(moved.addr, path), fetch(metrics, path), fetch(debug, path)}; !slices.Equal(got, want) {
				t.Errorf("%s on the client, metrics and debug port: %v", path, got)
			}
		}
	}
	expect([]int{404, 404, 200}, "/debug/actors", "/debug/clients", "/debug/vars", "/debug/pprof/",
		"/debug/pprof/goroutine?debug=1")
	_, text := get(t, &edge{addr: debug}, "/debug/pprof/goroutine?debug=1")
	if !strings.Contains(text, `"actor":"raft"`) {
		t.Error("the profile of goroutines does not name the actors")
	}
	expect([]int{200, 200, 404}, "/metrics", "/health", "/readyz")
	_, err := getPicture(t, introspect(t, moved.addr), &proto.IntrospectRequest{})
	if status.Code(err) != codes.Unimplemented {
		t.Errorf("Introspect on the client port: %v", err)
	}
	conn := introspect(t, debug)
	stream := watchPictures(within(t), t, conn, &proto.IntrospectRequest{})
	if err := stream.RecvMsg(new(proto.IntrospectPicture)); err != nil {
		t.Fatal(err)
	}
	moved.Drain()
	if _, err := getPicture(t, conn, &proto.IntrospectRequest{}); err != nil || fetch(debug, "/debug/actors") != 200 {
		t.Errorf("the debug port is closed in a drain: %v", err)
	}
	if err := moved.Stop(within(t)); err != nil {
		t.Error(err)
	}
	if err := receive(t, done); err != nil {
		t.Errorf("the port ended with %v", err)
	}
	for err = nil; err == nil; {
		err = stream.RecvMsg(new(proto.IntrospectPicture))
	}
	wantCode(t, err, codes.Unavailable)
	if late, done := serve(moved.ServeDebug); receive(t, done) != nil {
		t.Errorf("a listener after the stop, %s, is not closed", late)
	}
}

func TestDebugPort_ConnectionsAreBounded(t *testing.T) {
	const bound = 16
	e := newBoundedEdge(t, func(c *Config) { c.DebugElsewhere = true }, connectionsFor(bound))
	e.ready()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = e.ServeDebug(l) }()
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	var open []net.Conn
	for range bound {
		open = append(open, dial())
	}
	eventually(t, "all are accepted", func() bool { return e.conns.Len() == bound })
	dial()
	eventually(t, "the limit evicts one", func() bool { return strings.Contains(e.log.String(), "idle longest") })
	_ = open[0].SetReadDeadline(time.Now().Add(testPatience))
	if n, err := open[0].Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
		t.Errorf("the oldest connection read %d bytes, %v", n, err)
	}
	if n := e.conns.Len(); n > bound {
		t.Errorf("%d connections are open", n)
	}
	_ = open[1].Close()
	eventually(t, "there is room again", func() bool { return e.conns.Len() < bound })
}

func TestDebugPort_KeepsTheConnectionOfAStream(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.DebugElsewhere = true })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = e.ServeDebug(l) }()
	stream := watchPictures(within(t), t, introspect(t, l.Addr().String()), &proto.IntrospectRequest{})
	err = stream.RecvMsg(new(proto.IntrospectPicture))
	if err != nil || idle(e) != 0 {
		t.Errorf("%d connections may be evicted, %v", idle(e), err)
	}
}
