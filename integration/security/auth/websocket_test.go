//go:build slow

package auth

import (
	"net/http"
	"testing"

	"github.com/coder/websocket"

	"troupe/integration/harness"
)

func (c caller) watchOverWebsocket(t *testing.T, header string) string {
	t.Helper()
	ctx, options := harness.Context(t, waitTimeout), &websocket.DialOptions{HTTPHeader: http.Header{}}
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
