package transport

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/url"
	"time"
)

// httpRoute says whether requests to an http peer go through HTTP_PROXY.
type httpRoute uint8

const (
	// httpUnknown makes the next request test a direct connection, and use the proxy only if the test fails.
	httpUnknown httpRoute = iota
	httpDirect
	httpProxied
)

// httpRouter chooses the route to the http peers for which HTTP_PROXY and NO_PROXY select a proxy. The variable is
// often set for the whole machine, with a proxy that cannot reach the peers. Some peers can be reached only through the
// proxy, however. The route is chosen before a request is sent, so no request is ever sent twice.
type httpRouter struct {
	proxyFor func(*url.URL) (*url.URL, error)
	direct   *directDialer
}

// proxy implements http.Transport.Proxy. It leaves https peers to proxyDialer.
func (r *httpRouter) proxy(req *http.Request) (*url.URL, error) {
	via := r.selectedProxy(req.URL)
	if via == nil {
		return nil, nil
	}
	switch address := httpAddress(req.URL); r.direct.routes.get(address).http {
	case httpDirect:
		return nil, nil
	case httpUnknown:
		if r.connectsDirectly(req.Context(), address) {
			r.direct.routes.setHTTP(address, httpDirect)
			return nil, nil
		}
	case httpProxied:
	}
	return via, nil
}

// selectedProxy returns the proxy that the environment selects for an http peer, or nil.
func (r *httpRouter) selectedProxy(peer *url.URL) *url.URL {
	if peer.Scheme != "http" {
		return nil
	}
	via, _ := r.proxyFor(peer) // an invalid variable selects no proxy
	return via
}

// connectsDirectly leaves half of a request's time to the proxy, because a firewall may drop the test's packets.
func (r *httpRouter) connectsDirectly(ctx context.Context, address string) bool {
	if deadline, limited := ctx.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	conn, err := r.direct.dial(ctx, address)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil
}

// learn takes the outcome of a request. The proxy is remembered only once a peer has responded through it: a peer that
// was merely restarting must be dialed directly again.
func (r *httpRouter) learn(req *http.Request, resp *http.Response, err error) {
	if r.selectedProxy(req.URL) == nil || req.Context().Err() != nil {
		return
	}
	address, routes := httpAddress(req.URL), r.direct.routes
	known := routes.get(address).http
	fromPeer := err == nil && resp.Header.Get(headerCluster) != ""
	switch {
	case err != nil, known == httpProxied && !fromPeer && isProxyError(resp.StatusCode):
		routes.setHTTP(address, httpUnknown)
	case known == httpUnknown && fromPeer:
		routes.setHTTP(address, httpProxied)
	}
}

func isProxyError(status int) bool {
	return status == http.StatusForbidden || status == http.StatusProxyAuthRequired ||
		status >= http.StatusInternalServerError
}

func httpAddress(u *url.URL) string { return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")) }
