package parity

import (
	"os"
	"testing"

	"troupe/integration/tools/manual"
)

// The manual states the deliberate difference of exceptions.go.
func TestManual_ListsTheDifferenceThatExceptionsAccept(t *testing.T) {
	page, err := os.ReadFile("../../../docs/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, phrase := range manual.Missing(string(page), "idle members exchange more messages") {
		t.Errorf("docs/compatibility.md does not say %q", phrase)
	}
}
