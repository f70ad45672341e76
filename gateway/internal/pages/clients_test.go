package pages

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"troupe/proto"
)

func newClientsFixture(t *testing.T) (*fixture, *fakeMember) {
	m := &fakeMember{streams: []proto.StreamInfo{
		{Stream: 4, Watches: 1, Shown: []proto.WatchInfo{{ID: 0, Key: []byte("calm"), Next: 2}}},
		{Stream: 17, Watches: 12, QueuedBytes: 4096, Resyncs: 3, Shown: []proto.WatchInfo{
			{ID: 9, Key: []byte("<b>dir</b>/"), End: []byte("<b>dir</b>0"), Next: 1, Behind: true},
			{ID: 2, Key: []byte("a\x00\xff"), End: []byte{0}, Next: 2},
		}},
	}}
	return newFixture(t, m), m
}

func TestDebugClients_KeysAreTextAndTheRestIsShownWithoutStreams(t *testing.T) {
	e, m := newClientsFixture(t)
	page := e.page(t, "/debug/clients")
	if strings.Contains(page, "<b>dir") || !strings.Contains(page, "&lt;b&gt;dir&lt;/b&gt;/*") {
		t.Error("a key is markup")
	}
	if !strings.Contains(page, "2 of 12 watches shown") || !strings.Contains(page, "the oldest by") {
		t.Error("the page does not say what it leaves out, or what is late")
	}
	m.streamsErr, m.streams = errors.New("the hub is busy"), nil
	e.clients.expireAt(time.Time{})
	if _, text := get(t, e, "/debug/clients"); !strings.Contains(text, "the hub is busy") ||
		!strings.Contains(text, "leases: 5, overdue 2") {
		t.Errorf("the text is\n%s", text)
	}
}

// A sample is shared, so that whoever goes away while it is made does not spoil it for the others.
func TestDebugClients_SomebodyWhoGoesAwaySpoilsNothing(t *testing.T) {
	e, _ := newClientsFixture(t)
	gone, leave := context.WithCancel(within(t))
	leave()
	e.serveClients(httptest.NewRecorder(), httptest.NewRequestWithContext(gone, http.MethodGet, "/debug/clients", nil))
	if p := e.clients.view; p.Streams.Error != "" || len(p.Streams.Shown) != 2 {
		t.Errorf("shown is %+v", p.Streams)
	}
}

func TestFormatRange(t *testing.T) {
	for _, c := range []struct{ key, end, want string }{
		{"a", "", "a"}, {"a/", "a0", "a/*"}, {"a", "c", "a to c"}, {"\x00", "\x00", `from "\x00"`}, {"", "", `""`},
		{"a\xff", "b", `"a\xff"*`}, {"\xff\xff", "\x00", `from "\xff\xff"`}, {"ключ", "", "ключ"},
		{"a\u202eb", "", `"a\u202eb"`},
		{strings.Repeat("k", 500), "", strings.Repeat("k", keyBytesShownMax) + "…"},
	} {
		if got := formatRange([]byte(c.key), []byte(c.end)); got != c.want {
			t.Errorf("%q to %q is %s, want %s", c.key, c.end, got, c.want)
		}
	}
}
