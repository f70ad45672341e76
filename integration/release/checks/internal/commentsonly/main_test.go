package main

import (
	"slices"
	"strings"
	"testing"
)

func TestCode_IgnoresOnlyWhatNothingExecutes(t *testing.T) {
	for _, c := range []struct {
		file, text string
		same       bool
	}{
		{"a.go", "// old\npackage a", true},
		{"a.go", "var a = 1 // old\n", true},
		{"a.go", "var a = /* old */ 1", true},
		{"a.go", "var old = 1", false},
		{"a.go", "var a = `\n// old\n`", false},
		{"a.go", "//go:build old\n\npackage a", false},
		{"a.go", "//go:embed old\nvar a string", false},
		{"a.go", "// int old;\nimport \"C\"", false},
		{"a_test.go", "func Example() {\n\t// Output: old\n}", false},
		{".ci/run", "\t# old\ntrue", true},
		{".ci/run", "#!/bin/old", false},
		{".ci/run", "echo ' # old'", false},
		{".ci/run", "echo \\\n# old\n", false},
	} {
		changed := strings.Replace(c.text, "old", "new", 1)
		if same := slices.Equal(code(c.file, c.text), code(c.file, changed)); same != c.same {
			t.Errorf("%s with %q: the same code is %v", c.file, c.text, same)
		}
	}
}
