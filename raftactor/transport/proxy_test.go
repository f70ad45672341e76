package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// connectProxy tunnels to target for the user u with the password p, and counts the requests.
func connectProxy(target string, requests *atomic.Int64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if r.Method != http.MethodConnect || !strings.HasPrefix(r.Host, "peer:") ||
			r.Header.Get("Proxy-Authorization") != "Basic dTpw" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		caller, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer caller.Close()
		peer, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		_, _ = io.WriteString(caller, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			defer peer.Close()
			_, _ = io.Copy(peer, caller)
		}()
		_, _ = io.Copy(caller, peer)
	}
}

// rejectingTLS ends each connection after the handshake, as etcd does with a caller from the wrong address.
type rejectingTLS struct{ testTLS }

func (s rejectingTLS) Handshake(ctx context.Context, c net.Conn, _ func([]string) []string) (*tls.Conn, error) {
	_, err := s.testTLS.Handshake(ctx, c, nil)
	return nil, errors.Join(errors.New("rejected"), err, c.Close())
}

// The peer has a name, because no proxy is ever used for a loopback address.
func TestHTTPSProxy(t *testing.T) {
	for name, c := range map[string]struct {
		proxy, noProxy             string
		rejected, asked, fallsBack bool
	}{
		"http":            {proxy: "http://u:p@", asked: true},
		"https":           {proxy: "https://u:p@", asked: true},
		"NO_PROXY":        {proxy: "http://u:p@", noProxy: "peer"},
		"proxy refuses":   {proxy: "http://", asked: true, fallsBack: true},
		"peer refuses it": {proxy: "http://u:p@", rejected: true, asked: true, fallsBack: true},
	} {
		t.Run(name, func(t *testing.T) {
			secure, b := newTestTLS(t), startNode(t, 2)
			address := b.serveTLS(t, secure, "tcp", "127.0.0.1:0")
			target := address
			if c.rejected {
				target = b.serveTLS(t, rejectingTLS{secure}, "tcp", "127.0.0.1:0")
			}
			var requests atomic.Int64
			proxy := httptest.NewUnstartedServer(connectProxy(target, &requests))
			if name == "https" {
				proxy.Listener = tls.NewListener(proxy.Listener, &tls.Config{Certificates: []tls.Certificate{secure.pair}})
			}
			proxy.Start()
			defer proxy.Close()
			t.Setenv("HTTPS_PROXY", c.proxy+proxy.Listener.Addr().String())
			t.Setenv("NO_PROXY", c.noProxy+",other")
			a := startNode(t, 1, func(c *Config) { c.Dial.TLS = secure })
			b.know(a.self)
			a.know(memberAt(2, "https://"+strings.Replace(address, "127.0.0.1", "peer", 1)))
			a.waitReached(t, 2, true)
			if c.fallsBack {
				a.waitLog(t, "add them to NO_PROXY")
			}
			if (requests.Load() > 0) != c.asked || !c.fallsBack && a.logged("NO_PROXY") > 0 {
				t.Errorf("the proxy got %d requests", requests.Load())
			}
		})
	}
}
