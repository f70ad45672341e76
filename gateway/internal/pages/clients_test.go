package pages

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"troupe/gateway/internal/usage"
	"troupe/proto"
)

func newClientsFixture(t *testing.T) (*fixture, *fakeMember) {
	m := &fakeMember{streams: []proto.StreamInfo{
		{Stream: 4, Watches: 1, Shown: []proto.WatchInfo{{ID: 0, Key: []byte("calm"), Next: 2}}},
		{Stream: 17, Watches: 12, QueuedBytes: 4096, Resyncs: 3, Shown: []proto.WatchInfo{
			{ID: 9, Key: []byte("<b>dir</b>/"), End: []byte("<b>dir</b>0"), Next: 1, Behind: true, Unsent: 1},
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

func TestDebugClients_NamesAStalledWatcherAtTheTop(t *testing.T) {
	e, m := newClientsFixture(t)
	m.streams[0].Stalled = 12 * time.Second
	m.streams[0].Shown[0].Unsent = m.State().Revision
	_, text := get(t, e, "/debug/clients")
	for _, form := range []string{text, e.page(t, "/debug/clients")} {
		top, _, _ := strings.Cut(strings.ToLower(form), "load o")
		if !strings.Contains(top, "has not read watch/stream/4 for 12s; revisions behind: 1") ||
			strings.Contains(top, "stream/17") {
			t.Errorf("the page begins with\n%s", top)
		}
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

func TestDebugClients_LoadIsTextInEveryForm(t *testing.T) {
	const hostile = "<b>\x1b[2J\n\t\u202e\xff"
	rows := func() []usage.Row {
		return []usage.Row{{Name: hostile, Client: hostile, Mostly: hostile,
			Weight: 75, Calls: 2, WaitedSeconds: 0.5}}
	}
	e := newFixture(t, &fakeMember{usage: usage.Report{Total: usage.Rates{Weight: 100}, Clients: rows(),
		Connections: rows(), Prefixes: rows()}})
	e.load.get(e.sampleLoad)
	e.load.expireAt(time.Now().Add(time.Hour))
	_, text := get(t, e, "/debug/clients")
	_, json := get(t, e, "/debug/clients?only=load")
	page := e.page(t, "/debug/clients")
	for _, form := range []string{text, json, page} {
		if strings.Count(form, `\x1b[2J`) != 9 || strings.ContainsAny(form, "\x1b\u202e\ufffd") {
			t.Errorf("want nine escaped names in\n%s", form)
		}
	}
	if strings.Contains(page, "<b>\\x1b") || strings.Contains(json, "watch_streams") {
		t.Errorf("a name is markup, or the load comes with more: %s", json)
	}
	if !regexp.MustCompile(`\n75% +2.0 .* 250ms .*\n25% .*\(the rest\)`).MatchString(text) {
		t.Errorf("the text is\n%s", text)
	}
}

func TestLeadBrowsers_LeavesOtherRequestsAlone(t *testing.T) {
	for request, want := range map[[3]string]string{
		{"GET", "/", "text/html,*/*"}: "/debug/cluster", {"GET", "/", "*/*"}: "", {"POST", "/", "text/html"}: "",
		{"GET", "/other", "text/html"}: "",
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(request[0], request[1], nil)
		r.Header.Set("Accept", request[2])
		LeadBrowsers(http.NotFoundHandler()).ServeHTTP(w, r)
		if w.Header().Get("Location") != want || (w.Code == http.StatusNotFound) != (want == "") {
			t.Errorf("%q: %d %v", request, w.Code, w.Header())
		}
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
