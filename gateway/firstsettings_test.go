package gateway

import (
	"bytes"
	"crypto/tls"
	"io"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"troupe/gateway/internal/conntest"
)

// On a shared port a client gets the port's SETTINGS, and then those of net/http. nghttp2, which curl uses, ends the
// connection if they differ in this setting. Go's client does not look at it.
func TestTLS_TheSettingOfPrioritiesNeverChanges(t *testing.T) {
	const noRFC7540Priorities = http2.SettingID(9)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	p := serveTLS(t, newReadyEdge(t, nil).ServeClients, false)
	client := tls.Client(conntest.Dial(t, p.addr), p.Config("h2", "http/1.1"))
	check(client.SetDeadline(time.Now().Add(testPatience)))
	var request bytes.Buffer
	fields := hpack.NewEncoder(&request)
	for _, f := range [][2]string{{":method", "GET"}, {":scheme", "https"}, {":authority", "a"}, {":path", "/version"}} {
		check(fields.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]}))
	}
	_, err := io.WriteString(client, http2.ClientPreface)
	check(err)
	frames := http2.NewFramer(client, client)
	check(frames.WriteSettings())
	check(frames.WriteHeaders(http2.HeadersFrameParam{
		StreamID: 1, BlockFragment: request.Bytes(), EndStream: true, EndHeaders: true,
	}))
	var first uint32
	for received := 0; received < 2; {
		frame, err := frames.ReadFrame()
		check(err)
		settings, ok := frame.(*http2.SettingsFrame)
		if !ok || settings.IsAck() {
			continue
		}
		received++
		value, named := settings.Value(noRFC7540Priorities)
		if received == 1 {
			first = value
		}
		if named && value != first {
			t.Errorf("the setting has changed from %d to %d", first, value)
		}
		check(frames.WriteSettingsAck())
	}
}
