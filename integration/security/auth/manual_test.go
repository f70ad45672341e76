//go:build slow

package auth

import (
	"os"
	"testing"

	"troupe/integration/tools/manual"
)

// DIFFERENCES.md states each difference that the matrix accepts in a call that etcd has too.
func TestManual_ListsTheDifferences(t *testing.T) {
	page, err := os.ReadFile("../../api/differential/DIFFERENCES.md")
	if err != nil {
		t.Fatal(err)
	}
	differences := []string{
		"Observe is denied at its start. | reports the denial",
		"a websocket has an `Authorization` header. | serves the call",
	}
	for _, phrase := range manual.Missing(string(page), differences...) {
		t.Errorf("DIFFERENCES.md does not say %q", phrase)
	}
}
