//go:build compat

package jsongateway

import (
	"net/http"
	"testing"

	"github.com/coder/websocket"
)

func TestWebsocket_ResponsesAreEtcds(t *testing.T) {
	t.Parallel()
	p := start(t)
	for _, s := range p.servers() {
		history(t, s)
	}
	for _, one := range []struct {
		path      string
		responses int
		messages  []string
		options   *websocket.DialOptions
	}{
		{"/v3/watch", 4, []string{create(``), `{"cancel_request":{"watch_id":"0"}}`, create(`,"start_revision":"4"`)}, nil},
		{"/v3beta/watch", 1, []string{create(``)}, nil},
		{"/v3/watch?method=GET", 1, []string{create(``)}, nil},
		{"/v3/watch", 1, []string{`{"create_request":`, `{"key":"` + b64("k") + `"}}`}, nil},
		{"/v3/watch", 1, []string{create(``)}, &websocket.DialOptions{Subprotocols: []string{"Bearer", "token"}}},
		{"/v3/watch", 1, []string{create(``)},
			&websocket.DialOptions{HTTPHeader: http.Header{"Origin": {"http://localhost:8080"}}}},
		{"/v3/lease/keepalive", 2, []string{`{"ID":1}`, `{"ID":2}`}, nil},
		{"/v3/kv/range", 1, []string{`{bad}`}, nil},
		{"/v3/nothing", 1, []string{`{}`}, nil},
	} {
		var got []string
		for _, s := range p.servers() {
			socket := dial(t, s, one.path, one.options)
			got = append(got, socket.Subprotocol()+say(t, s, socket, one.responses, one.messages...))
		}
		if got[0] != got[1] {
			t.Errorf("%s %v:\ntroupe: %s\netcd:   %s", one.path, one.messages, got[0], got[1])
		}
	}
	upgrade := []string{"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13",
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=="}
	for _, path := range []string{"/v3alpha/watch", "/health", "/nothing"} {
		p.same(t, request{method: http.MethodGet, path: path, headers: upgrade})
	}
}
