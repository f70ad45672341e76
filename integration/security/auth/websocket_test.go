package auth

import (
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"troupe/integration/harness"
)

// compareWebsockets opens a watch with each way of sending a token. A browser cannot set the Authorization header.
func compareWebsockets(t *testing.T, troupe, etcd *fixture) {
	for _, header := range []string{"Authorization", "Sec-Websocket-Protocol", "Cookie"} {
		for i, who := range troupe.callers() {
			// etcd ignores a websocket's Authorization header. troupe treats it like the cookie.
			want := etcd.callers()[i].watchOverWebsocket(t, strings.Replace(header, "Authorization", "Cookie", 1))
			if got := who.watchOverWebsocket(t, header); got != want || (got == ok) != (level(i) >= readers) {
				t.Errorf("%s as %s:\ntroupe: %s\netcd:   %s", header, who.name, got, want)
			}
		}
	}
}

func (c caller) watchOverWebsocket(t *testing.T, header string) string {
	t.Helper()
	ctx, options := harness.Context(t, patience), &websocket.DialOptions{HTTPHeader: http.Header{}}
	switch {
	case c.token == "":
	case header == "Sec-Websocket-Protocol":
		options.Subprotocols = []string{"Bearer", " " + c.token}
	case header == "Cookie":
		options.HTTPHeader.Set(header, "token="+c.token)
	default:
		options.HTTPHeader.Set(header, c.token)
	}
	socket, _, err := websocket.Dial(ctx, c.server.URL+"/v3/watch", options)
	must(t, err)
	defer func() { _ = socket.CloseNow() }()
	must(t, socket.Write(ctx, websocket.MessageText, []byte(expand(`{"create_request":{"key":'/a/k'}}`))))
	_, message, err := socket.Read(ctx)
	must(t, err)
	return jsonOutcome(t, message)
}
