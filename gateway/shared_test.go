package gateway

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"troupe/actors/actorstest"
	"troupe/gateway/internal/admission"
	"troupe/gateway/internal/conntest"
)

// proxy is a reverse proxy that has one HTTP/2 connection to a TLS port, with clients of both kinds.
type proxy struct {
	url  string
	grpc *grpc.ClientConn
	http *http.Client
}

// newProxy starts a proxy whose connection has a receive window of about windowBytes.
func newProxy(t *testing.T, e *edge, windowBytes int) proxy {
	p := serveTLS(t, e.ServeClients, false)
	dialer := &tls.Dialer{Config: p.Config("h2")}
	transport := &http.Transport{DialTLSContext: dialer.DialContext, ForceAttemptHTTP2: true,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerConnection: windowBytes}}
	backend, err := transport.NewClientConn(within(t), "https", p.addr)
	if err != nil {
		t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{Transport: backend, FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "https", Host: p.addr})
		r.SetXForwarded()
		r.Out.Body = r.In.Body // the proxy's wrapper cannot be closed, so a stream could not end before its request
	}}
	server := &http.Server{Handler: forward, Protocols: new(http.Protocols), ReadHeaderTimeout: testPatience}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	front := conntest.Listen(t)
	go func() { _ = server.Serve(front) }()
	client, err := newFixedWindowClient(front.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = client.Close()
		_ = server.Close()
		_ = backend.Close()
	})
	return proxy{url: "http://" + front.Addr().String(), grpc: client, http: p.http(t)}
}

func (p proxy) putGRPC(t *testing.T, key string, valueBytes int) {
	put := &pb.PutRequest{Key: []byte(key), Value: make([]byte, valueBytes)}
	if _, err := pb.NewKVClient(p.grpc).Put(within(t), put); err != nil {
		t.Error(err)
	}
}

func (p proxy) putJSON(t *testing.T, valueBytes int) {
	body := `{"key":"aw==","value":"` + strings.Repeat("AAAA", valueBytes/3) + `"}`
	wantFetched(t, p.http, p.url+"/v3/kv/put", body, "HTTP/1.1 200")
}

// inBothOrders runs a test on a connection that began with a gRPC call, and on one that began with a JSON call.
func inBothOrders(t *testing.T, configure func(*Config), windowBytes int, test func(*testing.T, *edge, proxy)) {
	for _, grpcFirst := range []bool{true, false} {
		t.Run(fmt.Sprint("grpcFirst=", grpcFirst), func(t *testing.T) {
			t.Parallel()
			e := newReadyEdge(t, configure)
			p := newProxy(t, e, windowBytes)
			for i := range 6 { // the first three fill the HPACK tables
				if (i < 3 || i == 4) == grpcFirst {
					p.putGRPC(t, "k", 3)
				} else {
					p.putJSON(t, 3)
				}
			}
			test(t, e, p)
		})
	}
}

func TestShared_LargeMessagesOfBothKindsKeepToASmallWindow(t *testing.T) {
	const valueBytes = 300 << 10
	inBothOrders(t, nil, 64<<10, func(t *testing.T, e *edge, p proxy) {
		var wait sync.WaitGroup
		for range 6 {
			wait.Go(func() {
				p.putGRPC(t, "k", valueBytes)
				r, err := pb.NewKVClient(p.grpc).Range(within(t), &pb.RangeRequest{Key: []byte("k")})
				if err != nil || len(r.Kvs) != 1 || len(r.Kvs[0].Value) != valueBytes {
					t.Errorf("%d keys, %v", len(r.GetKvs()), err)
				}
			})
			wait.Go(func() {
				p.putJSON(t, valueBytes)
				wantFetched(t, p.http, p.url+"/v3/kv/range", `{"key":"aw=="}`, "HTTP/1.1 200")
			})
		}
		wait.Wait()
		if clients := e.Clients(2); len(clients) != 1 || clients[0].Protocol != "grpc" {
			t.Errorf("clients: %+v", clients)
		}
	})
}

func TestShared_CarriesHundredsOfWatchesAndEndsThemAtGoAway(t *testing.T) {
	inBothOrders(t, nil, 1<<20, func(t *testing.T, e *edge, p proxy) {
		ctx := within(t)
		watches := make([]pb.Watch_WatchClient, 300)
		for i := range watches {
			var err error
			if i%100 == 0 { // the proxy takes 250 streams from one client
				if p.grpc, err = newFixedWindowClient(strings.TrimPrefix(p.url, "http://")); err != nil {
					t.Fatal(err)
				}
				defer func(c io.Closer) { _ = c.Close() }(p.grpc)
			}
			if watches[i], err = pb.NewWatchClient(p.grpc).Watch(ctx); err != nil {
				t.Fatal(err)
			}
			e.watched(t)
		}
		waiting, letGo := slowPut(e)
		var wait sync.WaitGroup
		wait.Go(func() { p.putJSON(t, 3) })
		receive(t, waiting)
		wait.Go(func() { e.GoAway(ctx) })
		for _, watch := range watches {
			_, err := watch.Recv()
			wantStatus(t, err, codes.Unavailable, "etcdserver: server stopped")
		}
		close(letGo)
		wait.Wait()
		if ctx.Err() != nil {
			t.Error("GoAway outlasted its clients")
		}
		eventually(t, "the connection is closed", func() bool { return e.conns.Len() == 0 })
	})
}

func TestProxied_AnErrorFollowsAHeaderOfItsOwn(t *testing.T) {
	e := newReadyEdge(t, nil)
	for name, wantHeader := range map[string]bool{"x-forwarded-for": true, "other": false} {
		var header metadata.MD
		ctx := metadata.AppendToOutgoingContext(within(t), name, "192.0.2.1")
		_, err := pb.NewKVClient(e.conn).Put(ctx, &pb.PutRequest{}, grpc.Header(&header))
		wantCode(t, err, codes.InvalidArgument)
		if len(header) > 0 != wantHeader {
			t.Errorf("with %s the header is %v", name, header)
		}
	}
}

func TestShared_AStalledProxyIsDisconnected(t *testing.T) {
	clock := actorstest.NewManualClock()
	e := newReadyEdge(t, func(c *Config) { smallMemory(c); useClock(c, clock) })
	p := newProxy(t, e, 1<<20)
	p.putJSON(t, 3)
	if _, err := pb.NewWatchClient(p.grpc).Watch(within(t)); err != nil {
		t.Fatal(err)
	}
	s := e.watched(t)
	s.frames <- WatchFrame{Revision: 4, Events: blob(20<<20, 1<<20)}
	eventually(t, "the response is queued", func() bool { return e.admission.Used(admission.Watch) > 0 })
	s.frames <- WatchFrame{Revision: 5, Events: blob(1<<20, 1<<20)} // which waits for memory
	eventually(t, "the connection is closed and its memory released", func() bool {
		clock.Advance(time.Minute)
		return e.conns.Len() == 0 && e.admission.Used(admission.Watch) == 0
	})
}

func TestShared_AClientMayPingOftenAndWithoutStreams(t *testing.T) {
	client := serveTLS(t, newReadyEdge(t, nil).ServeClients, false).dial(t)
	frames := http2.NewFramer(client, client)
	_, _ = io.WriteString(client, http2.ClientPreface)
	_ = frames.WriteSettings()
	const call = "\x0f\x10\x10application/grpc" // only a content type, so it is refused at once
	_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte(call), EndHeaders: true})
	for range 8 {
		_ = frames.WritePing(false, [8]byte{})
		for acknowledged := false; !acknowledged; {
			frame, err := frames.ReadFrame()
			if err != nil || frame.Header().Type == http2.FrameGoAway {
				t.Fatal(frame, err)
			}
			acknowledged = frame.Header().Type == http2.FramePing
		}
	}
}
