package clientconfig_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The module's path names no host, so most readers copy this package from the manual instead of importing it.
func TestManual_PrintsTheWholePackage(t *testing.T) {
	source, err := os.ReadFile("clientconfig.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/clients.md")
	if err != nil {
		t.Fatal(err)
	}
	clauseAndDocComments := regexp.MustCompile(`(?m)^(package |//).*\n`)
	code := strings.TrimSpace(clauseAndDocComments.ReplaceAllString(string(source), ""))
	if !strings.Contains(string(page), "```go\n"+code+"\n```") {
		t.Errorf("docs/clients.md lacks this block:\n%s", code)
	}
}
