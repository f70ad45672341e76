package embedded_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestGuide_QuotesTheExamples(t *testing.T) {
	unindented := func(path string) string {
		text, err := os.ReadFile(path)
		must(t, err)
		return strings.ReplaceAll(string(text), "\t", "")
	}
	files, err := filepath.Glob("example_*_test.go")
	must(t, err)
	var source strings.Builder
	for _, file := range files {
		source.WriteString(unindented(file))
	}
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(unindented("../../docs/developers.md"), -1)
	if len(blocks) < len(files) {
		t.Errorf("the guide has %d excerpts of %d files", len(blocks), len(files))
	}
	for _, block := range blocks {
		if !strings.Contains(source.String(), block[1]) {
			t.Errorf("no example has:\n%s", block[1])
		}
	}
}
