package gateway

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"troupe/gateway/internal/conn/conntest"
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
