//go:build slow

package tls

import (
	"os"
	"testing"

	"troupe/integration/tools/manual"
)

// The manual states each row of differences, and each of outgoing that is stricter.
func TestManual_ListsTheDifferences(t *testing.T) {
	page, err := os.ReadFile("../../../docs/compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	small, err := os.ReadFile("../../api/differential/DIFFERENCES.md")
	if err != nil {
		t.Fatal(err)
	}
	differences := []string{
		"Certificate checks are configured together with `--auto-tls`. | applies the checks",
		"A CRL is in PEM. | applies the list",
		"A dialed peer or an intermediate CA is revoked",
	}
	for _, phrase := range manual.Missing(string(page)+string(small), differences...) {
		t.Errorf("neither docs/compatibility.md nor DIFFERENCES.md says %q", phrase)
	}
}
