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
	e := newBoundedEdge(t, nil, connectionsFor(limit))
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
	if !strings.Contains(e.log.String(), "idle longest") {
		t.Errorf("the log says nothing: %s", e.log)
	}
}

func TestListener_AFloodOnOnePortLeavesIdleProbesOfAnotherAlone(t *testing.T) {
	e := newBoundedEdge(t, nil, connectionsFor(8))
	e.ready()
	probe := serveTLS(t, e.ServeMetrics, false).dial(t)
	wantServed(t, probe, aHealthRequest)
	for range 20 {
		wantServed(t, openJSON(t, e, "/v3/kv/range", aRange, len(aRange)), "")
	}
	wantServed(t, probe, aHealthRequest)
}
