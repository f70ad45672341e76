package transport

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"time"
)

// DialConfig configures connections to peers.
type DialConfig struct {
	// Timeout limits name resolution and connecting. Zero means 2 s.
	Timeout time.Duration
	// LocalAddr is the source address of TCP connections. It may be nil.
	LocalAddr net.Addr
	// Resolver resolves the names of peers, which are then dialed directly. If it is nil, the system's resolver,
	// HTTP_PROXY and NO_PROXY apply.
	Resolver *net.Resolver
}

// NewHTTPClient returns an HTTP/1.1 client for peer URLs that follows no redirects. As in etcd, unix://NAME:PORT is the
// socket file NAME:PORT in the working directory. Callers limit their requests with a context.
func NewHTTPClient(cfg DialConfig) *http.Client {
	return &http.Client{
		Transport:     newRoundTripper(cfg, connectionOptions{reuse: true}),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// connectionOptions are what differs between streams, the pipeline and snapshots. A zero timeout means none.
type connectionOptions struct {
	read, write, response time.Duration
	reuse                 bool
}

// roundTripper selects the network by the scheme of the URL.
type roundTripper struct{ tcp, unix *http.Transport }

// socketKey is the context key of a socket's name. The address that net/http dials may have a port added.
type socketKey struct{}

func newRoundTripper(cfg DialConfig, options connectionOptions) roundTripper {
	timeout := cmp.Or(cfg.Timeout, dialTimeoutDefault)
	// Keep-alive probes detect a host that disappears while we wait for a slow response.
	keepAlive := net.KeepAliveConfig{Enable: true, Idle: ioTimeoutDefault, Interval: ioTimeoutDefault, Count: 3}
	r := roundTripper{
		tcp: options.transport("tcp",
			&net.Dialer{Timeout: timeout, LocalAddr: cfg.LocalAddr, Resolver: cfg.Resolver, KeepAliveConfig: keepAlive}),
		unix: options.transport("unix", &net.Dialer{Timeout: timeout}),
	}
	if cfg.Resolver == nil {
		r.tcp.Proxy = http.ProxyFromEnvironment
	}
	return r
}

func (o connectionOptions) transport(network string, dialer *net.Dialer) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			if socket, ok := ctx.Value(socketKey{}).(string); ok {
				address = socket
			}
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return withTimeouts(conn, o.read, o.write), nil
		},
		DisableCompression:     true,
		DisableKeepAlives:      !o.reuse,
		IdleConnTimeout:        clientIdleTimeout,
		MaxIdleConnsPerHost:    idleConnectionsMax,
		MaxResponseHeaderBytes: headerBytesMax,
		ResponseHeaderTimeout:  o.response,
	}
}

// RoundTrip implements http.RoundTripper.
func (r roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	switch {
	case req.URL.Scheme == "http":
		return r.tcp.RoundTrip(req)
	case req.URL.Scheme == "unix" && req.URL.Host != "":
		req = req.Clone(context.WithValue(req.Context(), socketKey{}, req.URL.Host))
		req.URL.Scheme = "http"
		return r.unix.RoundTrip(req)
	}
	if req.Body != nil {
		req.Body.Close()
	}
	return nil, fmt.Errorf("unsupported peer URL %q: use http://HOST:PORT or unix://NAME:PORT", req.URL.Redacted())
}

// CloseIdleConnections closes pooled connections and cancels dials that no request waits for.
func (r roundTripper) CloseIdleConnections() {
	r.tcp.CloseIdleConnections()
	r.unix.CloseIdleConnections()
}
