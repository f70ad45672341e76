//go:build slow

package auth

import (
	"os"
	"testing"

	"troupe/integration/internal/excuse"
)

// The manual states each difference that the matrix accepts in a call that etcd has too.
func TestExcuses_QuoteTheManual(t *testing.T) {
	const page = "docs/compatibility.md"
	var excuses excuse.List
	excuses.Add("a denied Observe", page, "Observe is denied at its start. | reports the denial")
	excuses.Add("a token in a websocket's header", page, "a websocket has an `Authorization` header. | works")
	if err := excuses.CheckQuotes(os.DirFS("../../..")); err != nil {
		t.Error(err)
	}
}
