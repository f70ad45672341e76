package gateway

import (
	"fmt"
	"strings"
	"testing"
)

// The silent ones make room, one for each new connection, and it is counted and said.
func TestListener_SilentConnectionsThatMakeRoomAreCounted(t *testing.T) {
	const kind = "half_open_connection"
	const limit = 1024
	e := newBoundedEdge(t, nil, func(s *Server) { s.admission.Limits.Pending = limit })
	e.ready()
	for range limit + 3 {
		say(t, e.addr, "")
	}
	for range 2 { // not more than the first: he who says nothing goes before he who comes
		if code, _ := get(t, e, "/health"); code != 200 {
			t.Fatalf("/health: %d", code)
		}
	}
	eventually(t, "they are counted", func() bool {
		_, page := get(t, e, "/metrics")
		return strings.Contains(page, fmt.Sprintf("troupe_gateway_rejected_total{kind=%q} ", kind)) &&
			!strings.Contains(page, fmt.Sprintf("troupe_gateway_rejected_total{kind=%q} 0\n", kind))
	})
	if !strings.Contains(e.log.String(), "silent longest") {
		t.Errorf("the log says nothing: %s", e.log)
	}
}

func TestListener_ObeysALowerLimitOnSilentConnections(t *testing.T) {
	e := newBoundedEdge(t, nil, func(s *Server) { s.admission.Limits.Pending = 1 })
	e.ready()
	silent := say(t, e.addr, "")
	wantServed(t, say(t, e.addr, ""), aHealthRequest)
	wantClosed(t, silent)
}

// A burst of clients of the JSON gateway passes by the places of probes: their connections stay, though they are idle
// and there is room for one only.
func TestJSON_ABurstOfClientsLeavesIdleProbesAlone(t *testing.T) {
	e := newBoundedEdge(t, nil, func(s *Server) { s.admission.Limits.HTTP.Max = 1 })
	e.ready()
	probe := say(t, e.addr, "")
	wantServed(t, probe, aHealthRequest)
	for range 20 {
		c := openJSON(t, e, "/v3/kv/range", aRange, len(aRange))
		wantServed(t, c, "")
	}
	if n := e.admission.Limits.JSON.Open(); n != 20 {
		t.Errorf("%d have places of the gateway's", n)
	}
	wantServed(t, probe, aHealthRequest)
}
