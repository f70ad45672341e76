//go:build slow

package promises

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"troupe/integration/harness"
)

// Each line of the baseline is a port, a method, a path and the status. POST and PUT send a body that does not parse,
// so that no call blocks or changes anything.
func TestRoutes_KeepTheirStatus(t *testing.T) {
	t.Parallel()
	ports := map[string]string{"metrics": "http://" + harness.FreeAddress(t), "debug": "http://" + harness.FreeAddress(t)}
	s := start(t, "--enable-pprof", "--listen-metrics-urls="+ports["metrics"])
	ports["client"], ports["peer"] = s.URL, s.PeerURL
	start(t, "--enable-pprof", "--debug-listen-urls="+ports["debug"]) // a debug port takes routes off the client port
	var found []string
	for _, line := range baseline(t, "routes.txt") {
		var port, method, path string
		_, err := fmt.Sscan(line, &port, &method, &path)
		must(t, err)
		body := "{"
		if method == http.MethodGet {
			body = ""
		}
		request, err := http.NewRequestWithContext(harness.Context(t, waitTimeout), method, ports[port]+path,
			strings.NewReader(body))
		must(t, err)
		request.Close = true
		response, err := s.HTTPClient().Do(request)
		must(t, err)
		must(t, response.Body.Close())
		if response.StatusCode == http.StatusNotFound {
			t.Errorf("%s %s is not found on the %s port", method, path, port)
		}
		found = append(found, fmt.Sprintf("%s %s %s %d", port, method, path, response.StatusCode))
	}
	must(t, compare(t, "routes.txt", found))
}
