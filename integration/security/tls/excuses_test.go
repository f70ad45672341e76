//go:build slow

package tls

import (
	"os"
	"testing"

	"troupe/integration/internal/excuse"
)

// The manual states each row of differences, and each of outgoing that is stricter.
func TestExcuses_QuoteTheManual(t *testing.T) {
	const page = "docs/compatibility.md"
	var excuses excuse.List
	excuses.Add("auto-TLS with client checks", page,
		"Certificate checks are set beside `--auto-tls`. | applies them")
	excuses.Add("CRL in PEM", page, "A CRL is in PEM. | applies it")
	excuses.Add("outgoing CRL", page, "A dialed peer or an intermediate CA is revoked")
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
