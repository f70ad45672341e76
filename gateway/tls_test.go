package gateway

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"troupe/actors/actorstest"
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/conntest"
)

// tlsPort is an additional port of a test server, with mutual TLS.
type tlsPort struct {
	*conntest.TLS
	addr string
}

func serveTLS(t *testing.T, serve func(net.Listener) error, alsoPlain bool) tlsPort {
	l := conntest.Listen(t)
	p := tlsPort{conntest.NewTLS(t), l.Addr().String()}
	go func() { _ = serve(WithTLS(l, p, alsoPlain)) }()
	return p
}

func (p tlsPort) dial(t *testing.T) net.Conn { return tls.Client(conntest.Dial(t, p.addr), p.Config()) }

func (p tlsPort) grpc(t *testing.T, alpn ...string) *grpc.ClientConn {
	t.Helper()
	c, err := grpc.NewClient(p.addr, grpc.WithTransportCredentials(credentials.NewTLS(p.Config(alpn...))))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// http returns a client that offers exactly the given protocols.
func (p tlsPort) http(t *testing.T, alpn ...string) *http.Client {
	dialer := &tls.Dialer{Config: p.Config(alpn...)}
	transport := &http.Transport{DialTLSContext: dialer.DialContext, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: testPatience}
}

// fetch sends a GET, or a POST if there is a body, and returns the protocol and status code, or the error.
func fetch(client *http.Client, url, body string) string {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(context.Background(), method, url, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	r, err := client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = r.Body.Close() }()
	if _, err := io.Copy(io.Discard, r.Body); err != nil {
		return err.Error()
	}
	return fmt.Sprint(r.Proto, " ", r.StatusCode)
}

func wantFetched(t *testing.T, client *http.Client, url, body, want string) {
	t.Helper()
	if got := fetch(client, url, body); got != want {
		t.Errorf("%s: got %s, want %s", url, got, want)
	}
}

func TestTLS_GRPCIsServedWhateverElseTheClientOffers(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		e := newReadyEdge(t, func(c *Config) { c.PagesElsewhere = elsewhere })
		p := serveTLS(t, e.ServeClients, false)
		for _, alpn := range [][]string{{"h2"}, {"grpc-exp", "h2"}, {"http/1.1", "h2"}} {
			put := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
			if _, err := pb.NewKVClient(p.grpc(t, alpn...)).Put(within(t), put); err != nil {
				t.Errorf("gRPC-only port %v, ALPN %v: %v", elsewhere, alpn, err)
			}
		}
	}
}

func TestTLS_EveryPortServesBothHTTPVersionsToAnyHost(t *testing.T) {
	e := newReadyEdge(t, func(c *Config) { c.Hosts = []string{"other"} })
	for _, port := range []struct {
		serve      func(net.Listener) error
		path, body string
	}{
		{e.ServeClients, "/health", ""},
		{e.ServeClients, "/v3/kv/put", `{"key":"aw==","value":"` + strings.Repeat("AAAA", 100_000) + `"}`},
		{e.ServePages, "/v3/kv/range", aRange},
		{e.ServeMetrics, "/metrics", ""},
		{e.ServeDebug, "/debug/clients", ""},
	} {
		p := serveTLS(t, port.serve, false)
		for alpn, proto := range map[string]string{"": "1.1", "http/1.1": "1.1", "h2": "2.0", "h2 http/1.1": "2.0"} {
			client := p.http(t, strings.Fields(alpn)...)
			for range 2 {
				wantFetched(t, client, "https://"+p.addr+port.path, port.body, "HTTP/"+proto+" 200")
			}
		}
	}
}

func TestTLS_PlainClientsNeedAlsoPlain(t *testing.T) {
	e := newReadyEdge(t, nil)
	for _, alsoPlain := range []bool{false, true} {
		p := serveTLS(t, e.ServeClients, alsoPlain)
		wantServed(t, p.dial(t), aHealthRequest)
		if got := fetch(p.http(t), "http://"+p.addr+"/health", ""); (got == "HTTP/1.1 200") != alsoPlain {
			t.Errorf("alsoPlain %v: %s", alsoPlain, got)
		}
	}
}

func TestTLS_HandlersSeeTheVerifiedCertificate(t *testing.T) {
	states := make(chan *tls.ConnectionState, 3)
	e := newBoundedEdge(t, nil, func(s *Server) {
		s.client = s.http.New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { states <- r.TLS }))
		s.sharedGRPC.Stop()
		s.sharedGRPC = grpc.NewServer(append(s.options(), grpc.UnknownServiceHandler(
			func(_ any, stream grpc.ServerStream) error {
				from, _ := peer.FromContext(stream.Context())
				info, _ := from.AuthInfo.(credentials.TLSInfo)
				states <- &info.State
				return status.Error(codes.Unimplemented, "only the connection matters")
			}))...)
	})
	p := serveTLS(t, e.ServeClients, false)
	wantFetched(t, p.http(t), "https://"+p.addr, "", "HTTP/1.1 200")
	wantFetched(t, p.http(t, "h2"), "https://"+p.addr, "", "HTTP/2.0 200")
	_, err := pb.NewKVClient(p.grpc(t)).Range(within(t), &pb.RangeRequest{})
	wantCode(t, err, codes.Unimplemented)
	if len(states) != cap(states) {
		t.Fatalf("%d requests arrived", len(states))
	}
	for _, protocol := range []string{"HTTP/1.1", "HTTP/2", "gRPC"} {
		s := <-states
		if s == nil || len(s.VerifiedChains) == 0 || s.VerifiedChains[0][0].Subject.CommonName != conntest.CommonName {
			t.Errorf("%s: %+v", protocol, s)
		}
	}
}

func TestTLS_GRPCOnAnHTTPConnectionIsToldToReconnect(t *testing.T) {
	p := serveTLS(t, newReadyEdge(t, nil).ServePages, false)
	_, err := pb.NewKVClient(p.grpc(t)).Put(within(t), &pb.PutRequest{Key: []byte("k")})
	wantCode(t, err, codes.Unavailable)
	if !strings.Contains(err.Error(), "its own connection") {
		t.Error(err)
	}
}

const aWatch = `{"create_request":{"key":"aw=="}}`

// watchJSON opens a watch whose request body stays open, and reads the first response.
func (p tlsPort) watchJSON(t *testing.T, client *http.Client) *bufio.Reader {
	t.Helper()
	body, send := io.Pipe()
	go func() { _, _ = io.WriteString(send, aWatch) }()
	r, err := client.Post("https://"+p.addr+"/v3/watch", "application/json", body)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = send.Close()
		_ = r.Body.Close()
	})
	lines := bufio.NewReader(r.Body)
	if line, err := lines.ReadString('\n'); !strings.Contains(line, `"created":true`) {
		t.Fatalf("%q, %v", line, err)
	}
	return lines
}

func TestTLS_UnreadAndQuietHTTP2StreamsStayOpen(t *testing.T) {
	t.Parallel()
	e := newBoundedEdge(t, nil, func(s *Server) { s.http.Pace.Response = time.Second / 2 })
	e.ready()
	p := serveTLS(t, e.ServeClients, false)
	client := p.http(t, "h2")
	lines, quiet := p.watchJSON(t, client), e.watched(t)
	late := p.watchJSON(t, client)
	unread := e.watched(t)
	event := &mvccpb.Event{Kv: &mvccpb.KeyValue{Value: make([]byte, 4<<20)}} // more than the client's window
	unread.frames <- WatchFrame{Events: [][]byte{encode(t, &pb.WatchResponse{Events: []*mvccpb.Event{event}})}}
	time.Sleep(3 * e.http.Pace.Response)
	quiet.frames <- WatchFrame{Revision: 77}
	if line, err := lines.ReadString('\n'); !strings.Contains(line, `"77"`) {
		t.Errorf("%q, %v", line, err)
	}
	if _, err := late.ReadString('\n'); err != nil {
		t.Errorf("after the pause: %v", err)
	}
	if open, idle := e.admission.Limits.JSON.Open(), idle(e); open != 1 || idle != 0 {
		t.Errorf("%d connections, %d idle; want one that is busy", open, idle)
	}
}

func TestTLS_ConcurrentHTTP2RequestsAreBounded(t *testing.T) {
	e := newReadyEdge(t, nil)
	p := serveTLS(t, e.ServeClients, false)
	client := p.http(t, "h2")
	p.watchJSON(t, client)
	p.watchJSON(t, client)
	takeAllMemory(e)
	wantFetched(t, client, "https://"+p.addr+"/health", "", "HTTP/2.0 429")
	wantFetched(t, p.http(t, "h2"), "https://"+p.addr+"/health", "", "HTTP/2.0 200")
}

func TestTLS_IdleAndSilentConnectionsAreEvicted(t *testing.T) {
	e := newBoundedEdge(t, nil, func(s *Server) { s.admission.Limits.Connections, s.admission.Limits.PortReserve = 1, 1 })
	e.ready()
	p := serveTLS(t, e.ServeMetrics, false)
	silent := say(t, p.addr, "")
	first := p.dial(t)
	wantServed(t, first, aHealthRequest)
	wantClosed(t, silent)
	eventually(t, "it is idle", func() bool { return idle(e) == 1 })
	wantServed(t, p.dial(t), aHealthRequest)
	wantClosed(t, first)
}

func TestTLS_AStalledClientIsDisconnected(t *testing.T) {
	clock := actorstest.NewManualClock()
	e := newReadyEdge(t, func(c *Config) { smallMemory(c); useClock(c, clock) })
	p := serveTLS(t, e.ServeClients, false)
	if _, err := pb.NewWatchClient(p.grpc(t)).Watch(within(t)); err != nil {
		t.Fatal(err)
	}
	s := e.watched(t)
	s.frames <- WatchFrame{Revision: 4, Events: blob(20<<20, 1<<20)} // more than the client's largest window
	eventually(t, "the response is queued", func() bool { return e.admission.Used(admission.Watch) > 0 })
	s.frames <- WatchFrame{Revision: 5, Events: blob(1<<20, 1<<20)} // which waits for memory
	eventually(t, "the connection is closed and its memory released", func() bool {
		clock.Advance(time.Minute)
		return e.conns.Len() == 0 && e.admission.Used(admission.Watch) == 0
	})
}

func TestTLS_StopEndsStreamsAndHandshakesAndAnswersAdmittedCalls(t *testing.T) {
	t.Parallel()
	e := newReadyEdge(t, nil)
	p, ctx := serveTLS(t, e.ServeClients, false), within(t)
	handshake := say(t, p.addr, "\x16\x03\x01")
	streams := []*bufio.Reader{p.watchJSON(t, p.http(t)), p.watchJSON(t, p.http(t, "h2"))}
	options := &websocket.DialOptions{HTTPClient: p.http(t)}
	socket, _, err := websocket.Dial(ctx, "wss://"+p.addr+"/v3/watch", options)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = socket.CloseNow() }()
	if err := socket.Write(ctx, websocket.MessageText, []byte(aWatch)); err != nil {
		t.Fatal(err)
	}
	if _, message, err := socket.Read(ctx); !strings.Contains(string(message), `"created":true`) {
		t.Fatalf("%q, %v", message, err)
	}
	waiting, letGo := slowPut(e)
	go func() {
		<-waiting
		e.Drain()
		close(letGo)
	}()
	if _, err := pb.NewKVClient(p.grpc(t)).Put(ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Error(err)
	}
	wantClosed(t, handshake)
	for i, stream := range streams {
		if rest, err := io.ReadAll(stream); err != nil || !strings.Contains(string(rest), `"error"`) {
			t.Errorf("stream %d ends with %q, %v", i, rest, err)
		}
	}
	if err := e.Stop(ctx); err != nil || e.conns.Len() != 0 {
		t.Errorf("%d connections are left, %v", e.conns.Len(), err)
	}
}
