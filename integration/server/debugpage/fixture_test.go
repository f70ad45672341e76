//go:build slow

package debugpage

import (
	"io"
	"net/http"
	"testing"
	"time"

	"troupe/integration/harness"
)

// limit covers a browser's start on a slow, busy machine.
const limit = 2 * time.Minute

// designed are the actors of the design's table that this version has.
var designed = []string{"gateway", "raft", "raft/wal", "raft/apply", "store", "backend", "watch/hub", "lease"}

// fetch reads a page without a browser.
func fetch(t *testing.T, page string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(harness.Context(t, limit), http.MethodGet, page, nil)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
