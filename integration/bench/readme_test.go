//go:build slow

package main

import (
	"os"
	"strings"
	"testing"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestReadme_HasTheManualsFigures(t *testing.T) {
	table, err := readmeTable(readPage(t, "docs/benchmarks.md"))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(readPage(t, "README.md"), table) {
		t.Errorf("run `just bench -readme`; the README lacks\n%s", table)
	}
}

func TestReadme_RefusesUnstampedOrMissingTables(t *testing.T) {
	manual := readPage(t, "docs/benchmarks.md")
	for name, edited := range map[string]string{
		"no version":   strings.ReplaceAll(manual, "-->\n\ntroupe ", "-->\n\n"),
		"two versions": strings.Replace(manual, tlsPipeline.Begin+"\n\ntroupe ", tlsPipeline.Begin+"\n\ntroupe 9", 1),
		"no row":       strings.ReplaceAll(manual, "| guarded", "| other"),
		"no column":    strings.ReplaceAll(manual, "| calls/s", "| other"),
	} {
		if _, err := readmeTable(edited); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
