//go:build slow

package probes

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"troupe/integration/harness"
)

const limit = 30 * time.Second

// target is a server with a port for metrics.
type target struct {
	*harness.Server
	metricsURL string
}

func start(t *testing.T, kind harness.Kind, args ...string) target {
	t.Helper()
	free := harness.New(t, harness.Options{}) // never started: its port is ours
	s := harness.Start(t, harness.Options{Kind: kind, Args: append(args, "--listen-metrics-urls", free.URL)})
	return target{s, free.URL}
}

// response is what a probe got. The lines of checks are sorted, because they run in any order.
type response struct {
	status             int
	contentType, allow string
	nosniff, body      string
}

func ask(t *testing.T, method, url string) response {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, limit), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatalf("%s %s: %v", method, url, err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatalf("%s %s: %v", method, url, err)
	}
	lines := strings.Split(ownChecks.ReplaceAllString(string(body), ""), "\n")
	slices.Sort(lines)
	return response{status: r.StatusCode, contentType: r.Header.Get("Content-Type"), allow: r.Header.Get("Allow"),
		nosniff: r.Header.Get("X-Content-Type-Options"), body: strings.Join(lines, "\n")}
}

// ownChecks are the lines of the checks that only troupe has.
var ownChecks = regexp.MustCompile(`(?m)^\[.\](peers|disk|space) .*\n`)
