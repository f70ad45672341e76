//go:build compat

package jsongateway

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// lines reads so many lines of an answer that stays open.
func lines(t *testing.T, s *harness.Server, r request, n int) response {
	t.Helper()
	got := open(t, s, r)
	defer got.Body.Close()
	reader := bufio.NewReader(got.Body)
	var body strings.Builder
	for range n {
		line, err := reader.ReadString('\n')
		body.WriteString(line)
		if err != nil {
			t.Errorf("%s: %s: %v after %q", s.Kind, r, err, body.String())
			break
		}
	}
	return seen(s, got, body.String())
}

// sameLines compares the first lines of a stream.
func (p pair) sameLines(t *testing.T, r request, n int) {
	t.Helper()
	got, want := lines(t, p.troupe, r, n), lines(t, p.etcd, r, n)
	if got != want {
		t.Errorf("%s:\ntroupe: %d %s\n%s\netcd:   %d %s\n%s", r, got.status, got.headers, got.body,
			want.status, want.headers, want.body)
	}
}

func TestStream_WatchesAnswerAsEtcdsDo(t *testing.T) {
	t.Parallel()
	p := start(t)
	for _, s := range p.servers() {
		history(t, s)
	}
	for _, one := range []struct {
		body  string
		lines int
	}{
		{create(``), 1},
		{create(`,"start_revision":"4"`), 2},
		{create(`,"start_revision":"4","prev_kv":true`), 2},
		{create(`,"start_revision":"4","filters":["NOPUT"]`), 2},
		{create(`,"start_revision":"4","watch_id":"7","progress_notify":true`), 2},
		{create(`,"start_revision":"2"`), 2},    // compacted
		{create(`,"start_revision":"1000"`), 1}, // of the future
		{create(`,"watch_id":"7"`) + create(`,"watch_id":"7"`), 2},
		{create(``) + `{"cancel_request":{"watch_id":"0"}}`, 2},
		{`{"unknown":1}` + create(``), 1},
	} {
		p.sameLines(t, post("/v3/watch", one.body), one.lines)
		p.sameLines(t, post("/v3beta/watch", one.body), one.lines)
	}
	p.same(t, request{method: http.MethodGet, path: "/v3/watch", body: create(``)})
	late := post("/v3/watch", create(``))
	// The status is 200 only if the watch is created before the deadline.
	late.headers = []string{"Grpc-Timeout: 3S"}
	for _, s := range p.servers() { // etcd's text is one of two
		if got := ask(t, s, late); got.status != http.StatusOK || !strings.Contains(got.body, `{"error":{"code":4,`) {
			t.Errorf("%s: a watch with a deadline: %+v", s.Kind, got)
		}
	}
}
