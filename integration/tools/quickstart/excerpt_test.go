//go:build slow

package quickstart

import (
	"os"
	"strings"
	"testing"
)

func TestReadmeQuotesARealActor(t *testing.T) {
	readme, err := os.ReadFile("../../../README.md")
	must(t, err)
	source, err := os.ReadFile("../../../leaseactor/protocol.go")
	must(t, err)
	_, excerpt, _ := strings.Cut(string(readme), "```go\n")
	excerpt, _, _ = strings.Cut(excerpt, "```")
	if excerpt == "" || !strings.Contains(string(source), excerpt) {
		t.Fatalf("the source does not contain the README's excerpt:\n%s", excerpt)
	}
}
