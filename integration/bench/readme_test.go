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

func TestReadme_NamesTheVersionOfARowThatDiffers(t *testing.T) {
	begin := plainPipeline.Begin + "\n\ntroupe "
	table, err := readmeTable(strings.Replace(readPage(t, "docs/benchmarks.md"), begin, begin+"9", 1))
	if err != nil || !strings.Contains(table, "| the same without TLS (troupe 9") {
		t.Errorf("%v:\n%s", err, table)
	}
}

func TestReadme_RefusesUnstampedOrMissingTables(t *testing.T) {
	manual := readPage(t, "docs/benchmarks.md")
	for name, edited := range map[string]string{
		"no version": strings.ReplaceAll(manual, "-->\n\ntroupe ", "-->\n\n"),
		"no row":     strings.ReplaceAll(manual, "| guarded", "| other"),
		"no column":  strings.ReplaceAll(manual, "| ops/s", "| other"),
	} {
		if _, err := readmeTable(edited); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
