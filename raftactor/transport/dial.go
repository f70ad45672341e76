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

	"troupe/raftactor/transport/internal/hedge"
)

// DialConfig configures connections to peers.
type DialConfig struct {
	// Timeout limits name resolution and connecting. Zero means 2 s.
	Timeout time.Duration
	// LocalAddr is the source address of TCP connections. It may be nil.
	LocalAddr net.Addr
	// Routes is shared by all connections of the member. It may be nil.
	Routes *Routes
	// Resolver resolves the names of peers, which are then dialed directly. If it is nil, the system's resolver,
	// HTTP_PROXY, HTTPS_PROXY and NO_PROXY apply.
	Resolver *net.Resolver
	// TLS secures connections to https and unixs URLs. If it is nil, dialing such a URL fails.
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

// connectionOptions holds the settings that differ between streams, the pipeline and snapshots. A zero timeout means
// no timeout.
type connectionOptions struct {
	read, write, response time.Duration
	// idle is how long an idle connection is kept for another request. If it is 0, connections are not reused.
	idle time.Duration
	// lastAddress means that a host name is dialed at its last known IP address while the resolver fails.
	lastAddress bool
	// hedged means that further TLS connections are attempted in parallel while the first is slow to open (see
	// hedge.Dial). It is meant for the few long-running requests.
	hedged bool
}

// roundTripper selects the network by the scheme of the URL.
type roundTripper struct {
	tcp  *httpRouter
	unix *http.Transport
}

// socketKey is the context key for the file name of a Unix socket. The name is passed in the context because net/http
// may add a port to the address that it dials.
type socketKey struct{}

// dialFunc opens a connection to HOST:PORT.
type dialFunc func(ctx context.Context, address string) (net.Conn, error)

func newRoundTripper(cfg DialConfig, options connectionOptions, log *limitedLog) roundTripper {
	timeout, routes := cmp.Or(cfg.Timeout, dialTimeoutDefault), cmp.Or(cfg.Routes, NewRoutes(nil))
	// Keep-alive probes detect a host that disappears while we wait for a slow response.
	keepAlive := net.KeepAliveConfig{Enable: true, Idle: ioTimeoutDefault, Interval: ioTimeoutDefault, Count: 3}
	tcp := &directDialer{network: "tcp", tls: cfg.TLS, routes: routes, log: log,
		dialer: &net.Dialer{Timeout: timeout, LocalAddr: cfg.LocalAddr, Resolver: cfg.Resolver, KeepAliveConfig: keepAlive}}
	if options.lastAddress {
		tcp.last = &lastAddresses{}
	}
	unix := &directDialer{network: "unix", tls: cfg.TLS, routes: NewRoutes(nil), log: log,
		dialer: &net.Dialer{Timeout: timeout}}
	proxies := &httpproxy.Config{}
	if cfg.Resolver == nil {
		proxies = httpproxy.FromEnvironment()
	}
	proxyFor := proxies.ProxyFunc()
	dialTLS := (&proxyDialer{proxyFor: proxyFor, direct: tcp}).dial
	if options.hedged {
		dialTLS = hedged(dialTLS)
	}
	proxied := options.transport(tcp.dial, dialTLS)
	proxied.Proxy = func(req *http.Request) (*url.URL, error) { return proxyFor(req.URL) }
	return roundTripper{
		tcp: &httpRouter{proxyFor: proxyFor, direct: options.transport(tcp.dial, dialTLS), proxied: proxied,
			routes: routes, headStart: directHeadStart, testTimeout: 3 * timeout}, // two dials and a response
		unix: options.transport(unix.dial, unix.dialTLS),
	}
}

func hedged(once dialFunc) dialFunc {
	return func(ctx context.Context, address string) (net.Conn, error) {
		return hedge.Dial(ctx, hedgeInterval, func(ctx context.Context) (net.Conn, error) { return once(ctx, address) })
	}
}

func (o connectionOptions) transport(plain, secure dialFunc) *http.Transport {
	timed := func(dial dialFunc) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return withTimeouts(conn, o.read, o.write), nil
		}
	}
	return &http.Transport{
		DialContext:            timed(plain),
		DialTLSContext:         timed(secure),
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
	r.tcp.direct.CloseIdleConnections()
	r.tcp.proxied.CloseIdleConnections()
	r.unix.CloseIdleConnections()
}
