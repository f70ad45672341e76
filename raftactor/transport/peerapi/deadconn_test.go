package peerapi

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"troupe/proto"
	"troupe/raftactor/transport"
)

// The server answers only the first request of each connection, as if a middlebox had forgotten it afterwards.
func TestClient_NoCallHangsOnADeadConnection(t *testing.T) {
	type call func(context.Context, *Client, string) error
	for name, c := range map[string]struct {
		call     call
		repeated bool
	}{
		"Renew": {func(ctx context.Context, c *Client, url string) error { return errorOf(c.Renew(ctx, url, 1)) }, true},
		"RenewMany": {func(ctx context.Context, c *Client, url string) error {
			return errorOf(c.RenewMany(ctx, url, []proto.LeaseID{1, 2}))
		}, true},
		"TimeToLive": {func(ctx context.Context, c *Client, url string) error {
			return errorOf(c.TimeToLive(ctx, url, 1, false))
		}, true},
		"Version": {func(ctx context.Context, c *Client, url string) error { return errorOf(c.Version(ctx, url)) }, true},
		"Promote": {func(ctx context.Context, c *Client, url string) error { return errorOf(c.Promote(ctx, url, 1)) }, false},
		"HashKV": {func(ctx context.Context, c *Client, url string) error {
			return errorOf(c.HashKV(ctx, url, 1, 1))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, requests := startForgetful(t)
			pool := transport.NewHTTPClient(transport.DialConfig{})
			defer pool.CloseIdleConnections()
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			client := NewClient(pool)
			if _, err := client.DowngradeEnabled(ctx, url); err != nil {
				t.Fatal(err)
			}
			requests.Store(0)
			if err := c.call(ctx, client, url); ctx.Err() != nil || (requests.Load() > 1) != c.repeated {
				t.Errorf("%d requests; error %v", requests.Load(), err)
			}
		})
	}
}

func errorOf[T int64 | []int64 | Lease | Versions | []proto.Member | Hash](_ T, err error) error {
	return err
}

func startForgetful(t *testing.T) (url string, requests *atomic.Int64) {
	type usedKey struct{}
	requests = new(atomic.Int64)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		_, _ = io.Copy(io.Discard, r.Body) // or the server would not notice that the client closes
		if r.Context().Value(usedKey{}).(*atomic.Bool).Swap(true) {
			<-r.Context().Done()
		}
		_, _ = io.WriteString(w, "false")
	}))
	server.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, usedKey{}, new(atomic.Bool))
	}
	server.Start()
	t.Cleanup(server.Close)
	return server.URL, requests
}
