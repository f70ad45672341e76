package transport

import (
	"net/http"
	"slices"
	"testing"
)

func TestProbesKeepTheirConnection(t *testing.T) {
	t.Parallel()
	var callers record[string]
	fake := fakePeer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != pathProbing {
			http.NotFound(w, r) // the peer is not reached, so only this test probes it
			return
		}
		callers.add(r.RemoteAddr)
		serveProbe(w)
	})
	a := startNode(t, 1)
	a.know(fake)
	const probes = 20
	for range probes {
		must(t, a.peer(fake.ID).probe())
	}
	// net/http returns a connection to its pool in the background, so a probe that follows at once may open another.
	if connections := slices.Compact(slices.Sorted(slices.Values(callers.all()))); len(connections) > probes/2 {
		t.Errorf("%d probes have used %d connections", probes, len(connections))
	}
}
