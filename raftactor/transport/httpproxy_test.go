package transport

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/rs/zerolog"
)

// The peer has a name, because no proxy is ever used for a loopback address.
func TestHTTPProxy_IsUsedOnlyWhileADirectConnectionFails(t *testing.T) {
	var atPeer, atProxy, dials atomic.Int64
	var blocked, forwards atomic.Bool
	respondAsPeer := func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != "proposal" {
			t.Errorf("the peer got %q", body)
		}
		atPeer.Add(1)
		w.Header().Set(headerCluster, testCluster.String())
	}
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == pathProbing {
			serveProbe(w)
		} else {
			respondAsPeer(w, r)
		}
	}))
	defer peer.Close()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if atProxy.Add(1); forwards.Load() {
			respondAsPeer(w, r)
		} else {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer proxy.Close()
	t.Setenv("HTTP_PROXY", proxy.URL)
	t.Setenv("NO_PROXY", "other")
	r := newRoundTripper(DialConfig{Timeout: testTimeout}, connectionOptions{}, newLimitedLog(zerolog.Nop()))
	r.tcp.headStart = testTimeout
	dial := r.tcp.direct.DialContext
	r.tcp.direct.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		if blocked.Load() {
			dials.Add(1)
			return nil, syscall.ECONNREFUSED
		}
		return dial(ctx, network, address)
	}
	type counts struct{ atPeer, atProxy, refusedDials int64 }
	for _, step := range []struct {
		name              string
		blocked, forwards bool
		want              counts
	}{
		{"an inherited proxy is not asked", false, false, counts{1, 0, 0}},
		{"the peer stops", true, false, counts{0, 0, 1}},
		{"the proxy does not reach it either", true, false, counts{0, 1, 1}},
		{"the peer is back", false, false, counts{1, 0, 0}},
		{"a firewall comes between", true, true, counts{0, 0, 1}},
		{"the proxy reaches the peer", true, true, counts{1, 1, 1}},
		{"the proxy is remembered", true, true, counts{1, 1, 0}},
		{"the proxy refuses", false, false, counts{0, 1, 0}},
		{"the direct route is found again", false, false, counts{1, 0, 0}},
	} {
		blocked.Store(step.blocked)
		forwards.Store(step.forwards)
		url := strings.Replace(peer.URL, "127.0.0.1", "peer", 1)
		req, err := http.NewRequestWithContext(testContext(t), http.MethodPost, url, strings.NewReader("proposal"))
		must(t, err)
		if resp, err := r.RoundTrip(req); err == nil {
			must(t, resp.Body.Close())
		}
		if got := (counts{atPeer.Swap(0), atProxy.Swap(0), dials.Swap(0)}); got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
}

func TestHTTPProxy_DirectRouteIsSlowOrIntercepted(t *testing.T) {
	page := func(status int, header string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			w.Header().Set(header, "1")
			http.Error(w, "<html>", status)
		}
	}
	for name, c := range map[string]struct {
		direct      func(http.ResponseWriter)
		proxyStatus int
		want        httpRoute
	}{
		"a slow link beside a proxy that refuses": {serveProbe, http.StatusForbidden, httpDirect},
		"a peer that waits for its data":          {page(503, headerTroupe), http.StatusForbidden, httpDirect},
		"a firewall's page of its own":            {page(200, "Server"), http.StatusOK, httpProxied},
		"a sidecar without a route":               {page(503, "Server"), http.StatusOK, httpProxied},
		"a firewall that accepts and refuses":     {page(403, "Server"), http.StatusOK, httpProxied},
	} {
		release := make(chan struct{})
		direct := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			<-release
			c.direct(w)
		}))
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.proxyStatus == http.StatusOK {
				w.Header().Set(headerCluster, testCluster.String())
			}
			w.WriteHeader(c.proxyStatus)
		}))
		t.Setenv("HTTP_PROXY", proxy.URL)
		t.Setenv("NO_PROXY", "other")
		r := newRoundTripper(DialConfig{Timeout: testTimeout}, connectionOptions{}, newLimitedLog(zerolog.Nop()))
		url := strings.Replace(direct.URL, "127.0.0.1", "peer", 1)
		req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, url, nil)
		must(t, err)
		resp, err := r.RoundTrip(req) // which must not wait for the direct route
		must(t, err)
		must(t, resp.Body.Close())
		close(release)
		eventually(t, name, func() bool { return r.tcp.routes.get(req.URL.Host).http == c.want })
		if c.want == httpProxied && r.tcp.testDirect(testContext(t), req.URL.Host) {
			t.Errorf("%s: the firewall was taken for the peer", name)
		}
		direct.Close()
		proxy.Close()
	}
}

func TestStoredURLMayHaveBracketsAroundIPv4(t *testing.T) {
	a, b := startNode(t, 1), startNode(t, 2)
	b.know(a.self)
	a.know(memberAt(2, strings.Replace(b.self.PeerURLs[0], "127.0.0.1", "[127.0.0.1]", 1)))
	a.waitReached(t, 2, true)
}
