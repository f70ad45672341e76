package transport

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"troupe/raftactor/transport/internal/hedge"
)

// directHeadStart is how long a request to an http peer waits for the test of whether that peer can be dialed directly,
// before the request goes through HTTP_PROXY. The wait is limited because a firewall may silently drop the test's
// packets.
const directHeadStart = 300 * time.Millisecond

// httpRoute records whether requests to an http peer go through HTTP_PROXY.
type httpRoute uint8

const (
	// httpUnknown makes the next request test the direct route, and use the proxy only if the test fails.
	httpUnknown httpRoute = iota
	httpDirect
	httpProxied
)

// gatewayStatuses are the responses with which a proxy refuses to pass a request on.
var gatewayStatuses = []int{http.StatusForbidden, http.StatusProxyAuthRequired, http.StatusBadGateway,
	http.StatusServiceUnavailable, http.StatusGatewayTimeout}

// httpRouter chooses between a direct connection and the proxy, for the http peers for which HTTP_PROXY and NO_PROXY
// select a proxy. HTTP_PROXY is often set for the whole machine, to a proxy that cannot reach the peers. But some
// peers can be reached only through the proxy. The route is chosen before a request is sent, so no request is ever
// sent twice.
type httpRouter struct {
	proxyFor        func(*url.URL) (*url.URL, error)
	direct, proxied *http.Transport
	routes          *Routes
	// headStart is normally directHeadStart. testTimeout bounds the whole test of the direct route.
	headStart, testTimeout time.Duration
}

// RoundTrip implements http.RoundTripper. For an https peer, proxyDialer decides whether to use a proxy.
func (r *httpRouter) RoundTrip(req *http.Request) (*http.Response, error) {
	if !r.hasProxy(req.URL) {
		return r.direct.RoundTrip(req)
	}
	peer := req.URL.Host
	known := r.routes.get(peer).http
	if known == httpDirect || known == httpUnknown && r.testDirect(req.Context(), peer) {
		resp, err := r.direct.RoundTrip(req)
		if err != nil && req.Context().Err() == nil {
			r.routes.setHTTP(peer, httpUnknown)
		}
		return resp, err
	}
	// The proxy is remembered only once a peer has responded through it. A peer that was merely restarting must be
	// dialed directly again.
	resp, err := r.proxied.RoundTrip(req)
	switch {
	case err == nil && resp.Header.Get(headerCluster) != "":
		r.routes.replaceHTTP(peer, httpUnknown, httpProxied)
	case err != nil, slices.Contains(gatewayStatuses, resp.StatusCode):
		r.routes.replaceHTTP(peer, httpProxied, httpUnknown)
	}
	return resp, err
}

func (r *httpRouter) hasProxy(peer *url.URL) bool {
	if peer.Scheme != "http" {
		return false
	}
	via, _ := r.proxyFor(peer) // an invalid variable selects no proxy
	return via != nil
}

// testDirect reports whether the peer responds on a direct connection within directHeadStart. A slower test continues
// in the background, so that later requests take the direct route even over a slow link. The test is a full HTTP
// request, because some firewalls accept every connection, and then respond with a page of their own.
func (r *httpRouter) testDirect(ctx context.Context, peer string) bool {
	return hedge.HeadStart(ctx, r.headStart, func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), r.testTimeout)
		defer cancel()
		probe := &http.Request{URL: &url.URL{Scheme: "http", Host: peer, Path: pathProbing}, Header: http.Header{}}
		resp, err := r.direct.RoundTrip(probe.WithContext(ctx))
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		responds := isFromPeer(resp)
		if responds {
			r.routes.setHTTP(peer, httpDirect)
		}
		return responds
	})
}

// isFromPeer reports whether the response to a probe comes from a member, and not from a firewall. A member that is
// still waiting for its data responds with an error, but sets headerTroupe.
func isFromPeer(resp *http.Response) bool {
	_, err := readProbeReply(resp)
	return err == nil || resp.Header.Get(headerTroupe) != ""
}
