package dev

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestProbe_SaysWhatAMemberWaitsFor(t *testing.T) {
	var reason atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, reason.Load().(string), http.StatusServiceUnavailable)
	}))
	defer server.Close()
	var out strings.Builder
	m := &member{name: "m1", clientURL: server.URL, cmd: &exec.Cmd{}}
	s := &supervisor{members: []*member{m}, out: &out}
	for _, step := range []struct {
		reason string
		due    bool
		want   string
	}{
		{"no leader", false, ""},
		{"read db: input/output error", true, "m1 is not ready: read db: input/output error\n"},
		{"read db: input/output error", true, ""},
		{"no\nleader", true, "m1 is not ready: no leader\n"},
	} {
		reason.Store(step.reason)
		m.reportAt = time.Now().Add(time.Hour)
		if step.due {
			m.reportAt = time.Time{}
		}
		out.Reset()
		for m.waitsFor = ""; m.waitsFor == ""; { // a probe may time out
			s.probe(t.Context())
		}
		if out.String() != step.want {
			t.Errorf("%+v: it prints %q", step, &out)
		}
	}
}
