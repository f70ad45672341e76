//go:build slow

package tls

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"troupe/integration/harness"
)

const (
	jsonValue = `"dmFsdWU="`
	jsonPut   = `{"key":"a2V5","value":` + jsonValue + `}`
	jsonWatch = `{"create_request":{"key":"a2V5"}}`
)

// pages are requests, POST if they have a body, and a part of each response.
var pages = []struct{ path, body, want string }{
	{"/health", "", `"health":"true"`},
	{"/metrics", "", "etcd_server_has_leader 1"},
	{"/v3/kv/put", jsonPut, `"revision"`},
	{"/v3/kv/range", `{"key":"a2V5"}`, jsonValue},
}

// checkProtocols uses gRPC, HTTP/1.1, HTTP/2 and a websocket on the client port.
func checkProtocols(t *testing.T, s *harness.Server) {
	t.Helper()
	ctx := harness.Context(t, limit)
	must(t, endpointOf(s.URL).read(ctx, s.TLS))
	socket, _, err := websocket.Dial(ctx, s.URL+"/v3/watch", &websocket.DialOptions{HTTPClient: s.HTTPClient()})
	must(t, err)
	defer socket.CloseNow()
	expectMessage := func(want string) {
		if _, message, err := socket.Read(ctx); err != nil || !strings.Contains(string(message), want) {
			t.Fatalf("websocket: got %q, %v; want %s", message, err, want)
		}
	}
	must(t, socket.Write(ctx, websocket.MessageText, []byte(jsonWatch)))
	expectMessage(`"created":true`)
	for major := 1; major <= 2; major++ {
		transport := &http.Transport{TLSClientConfig: s.TLS.Clone(), ForceAttemptHTTP2: major == 2}
		t.Cleanup(transport.CloseIdleConnections)
		request := func(path, body string) *bufio.Scanner {
			method := http.MethodGet
			if body != "" {
				method = http.MethodPost
			}
			q, err := http.NewRequestWithContext(ctx, method, s.URL+path, strings.NewReader(body))
			must(t, err)
			r, err := transport.RoundTrip(q)
			must(t, err)
			t.Cleanup(func() { r.Body.Close() })
			if r.StatusCode != http.StatusOK || r.ProtoMajor != major {
				t.Fatalf("%s over HTTP/%d: %s %s", path, major, r.Proto, r.Status)
			}
			return bufio.NewScanner(r.Body)
		}
		watch := request("/v3/watch", jsonWatch)
		expectLine(t, watch, `"created":true`)
		for _, page := range pages {
			expectLine(t, request(page.path, page.body), page.want)
		}
		expectLine(t, watch, jsonValue)
		expectMessage(jsonValue)
	}
}

func expectLine(t *testing.T, lines *bufio.Scanner, want string) {
	t.Helper()
	for lines.Scan() {
		if strings.Contains(lines.Text(), want) {
			return
		}
	}
	t.Fatalf("the response ended without %s: %v", want, lines.Err())
}
