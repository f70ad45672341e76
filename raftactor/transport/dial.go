package transport

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/net/http/httpproxy"

	"troupe/proto/rawsocket"
	"troupe/raftactor/transport/internal/hedge"
)

// DialConfig configures connections to peers.
type DialConfig struct {
	// Timeout limits name resolution and connecting. Zero means 2 s.
	Timeout time.Duration
	// LocalAddr is the source address of TCP connections. It may be nil.
	LocalAddr net.Addr
	// Resolver resolves the names of peers, which are then dialed directly. If it is nil, the system's resolver,
	// HTTP_PROXY, HTTPS_PROXY and NO_PROXY apply.
	Resolver *net.Resolver
	// TLS secures connections to https and unixs URLs. If it is nil, they are refused.
	TLS Connector
}

// NewHTTPClient returns an HTTP/1.1 client for peer URLs that follows no redirects. As in etcd, unix://NAME:PORT is the
// socket file NAME:PORT in the working directory. Callers limit their requests with a context.
func NewHTTPClient(cfg DialConfig) *http.Client {
	log := newLimitedLog(zerolog.Nop())
	pool := newRoundTripper(cfg, connectionOptions{idle: clientIdleTimeout}, log)
	return &http.Client{
		Transport:     hedge.New(pool, newRoundTripper(cfg, connectionOptions{}, log)),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// connectionOptions are what differs between streams, the pipeline and snapshots. A zero timeout means none.
type connectionOptions struct {
	read, write, response time.Duration
	// idle is how long a connection is kept for another request; 0 means not at all.
	idle time.Duration
	// lastAddress says that a name is dialed at its last address while the resolver fails.
	lastAddress bool
	// hedged says that a TLS connection which is slow to open is also tried anew. It is for the few long requests.
	hedged bool
}

// roundTripper selects the network by the scheme of the URL.
type roundTripper struct{ tcp, unix *http.Transport }

// socketKey is the context key of a socket's name. The address that net/http dials may have a port added.
type socketKey struct{}

func newRoundTripper(cfg DialConfig, options connectionOptions, log *limitedLog) roundTripper {
	timeout := cmp.Or(cfg.Timeout, dialTimeoutDefault)
	// Keep-alive probes detect a host that disappears while we wait for a slow response.
	keepAlive := net.KeepAliveConfig{Enable: true, Idle: ioTimeoutDefault, Interval: ioTimeoutDefault, Count: 3}
	tcp := &net.Dialer{Timeout: timeout, LocalAddr: cfg.LocalAddr, Resolver: cfg.Resolver, KeepAliveConfig: keepAlive}
	r := roundTripper{
		tcp:  options.transport("tcp", cfg.TLS, tcp),
		unix: options.transport("unix", cfg.TLS, &net.Dialer{Timeout: timeout}),
	}
	if cfg.Resolver == nil {
		options.useProxies(r.tcp, &proxyDialer{dialer: tcp, log: log,
			secure: func(ctx context.Context, c net.Conn, address string) (net.Conn, error) {
				return connectTLS(ctx, cfg.TLS, c, address)
			}})
	}
	if options.hedged {
		once := r.tcp.DialTLSContext
		r.tcp.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			return hedge.Dial(ctx, hedgeInterval, func(ctx context.Context) (net.Conn, error) {
				return once(ctx, network, address)
			})
		}
	}
	return r
}

// useProxies makes t follow the proxy variables of the environment. net/http itself handles only http peers.
func (o connectionOptions) useProxies(t *http.Transport, proxied *proxyDialer) {
	proxyFor, direct := httpproxy.FromEnvironment().ProxyFunc(), t.DialTLSContext
	t.Proxy = func(req *http.Request) (*url.URL, error) {
		if req.URL.Scheme != "http" {
			return nil, nil
		}
		return proxyFor(req.URL)
	}
	t.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		via, err := proxyFor(&url.URL{Scheme: "https", Host: address})
		if err != nil || via == nil || via.Host == address {
			return direct(ctx, network, address)
		}
		conn, err := proxied.dial(ctx, via, address)
		if err != nil {
			return nil, err
		}
		return withTimeouts(conn, o.read, o.write), nil
	}
}

func (o connectionOptions) transport(network string, connector Connector, dialer *net.Dialer) *http.Transport {
	connect := dialer.DialContext
	if o.lastAddress && network == "tcp" {
		connect = (&lastAddresses{dialer: dialer}).dial
	}
	dial := func(ctx context.Context, address string, secure bool) (net.Conn, error) {
		socket, _ := ctx.Value(socketKey{}).(string)
		conn, err := connect(ctx, network, cmp.Or(socket, address))
		conn = rawsocket.Wrap(conn)
		if err == nil && secure {
			conn, err = connectTLS(ctx, connector, conn, address)
		}
		if err != nil {
			return nil, err
		}
		return withTimeouts(conn, o.read, o.write), nil
	}
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return dial(ctx, address, false)
		},
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return dial(ctx, address, true)
		},
		DisableCompression:     true,
		DisableKeepAlives:      o.idle == 0,
		IdleConnTimeout:        o.idle,
		MaxIdleConnsPerHost:    idleConnectionsMax,
		MaxResponseHeaderBytes: headerBytesMax,
		ResponseHeaderTimeout:  o.response,
	}
}

// RoundTrip implements http.RoundTripper.
func (r roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	switch scheme := req.URL.Scheme; {
	case scheme == "http" || scheme == "https":
		return r.tcp.RoundTrip(req)
	case (scheme == "unix" || scheme == "unixs") && req.URL.Host != "":
		req = req.Clone(context.WithValue(req.Context(), socketKey{}, req.URL.Host))
		req.URL.Scheme = strings.Replace(scheme, "unix", "http", 1)
		return r.unix.RoundTrip(req)
	}
	if req.Body != nil {
		req.Body.Close()
	}
	return nil, fmt.Errorf("unsupported peer URL %q: use http[s]://HOST:PORT or unix[s]://NAME:PORT", req.URL.Redacted())
}

// CloseIdleConnections closes pooled connections and cancels dials that no request waits for.
func (r roundTripper) CloseIdleConnections() {
	r.tcp.CloseIdleConnections()
	r.unix.CloseIdleConnections()
}
