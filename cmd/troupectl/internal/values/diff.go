package values

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	anchored "github.com/rogpeppe/go-internal/diff"
)

// exactEditsMax is the number of edits at which go-udiff stops searching, and shows the rest of the text as replaced.
// The anchored diff algorithm has no such limit, but finds matches only around unique lines. So if go-udiff's result
// has more edits than this, Diff runs the anchored algorithm too, and returns the result with fewer edits.
const exactEditsMax = 100

// Diff returns the lines of a unified diff of two values, without the file name header and without line endings. The
// result is empty only if the values are equal. If each value is single-line JSON or empty, the values are indented
// before the comparison, unless that would make them equal. If either value is binary, both are compared as hex dumps.
func Diff(before, after []byte) []string {
	if bytes.Equal(before, after) {
		return nil
	}
	from, to := comparableForms(before, after)
	// Most values do not end in a line break. The diff should mention a missing final line break only if the other value
	// has one, so add one to both values if both lack it.
	if !strings.HasSuffix(from, "\n") && !strings.HasSuffix(to, "\n") {
		from, to = terminated(from), terminated(to)
	}
	if from == "" {
		return addedLines(to)
	}
	lines, edits := hunks(udiff.Unified("before", "after", from, to))
	if edits > exactEditsMax {
		other, otherEdits := hunks(string(anchored.Diff("before", []byte(from), "after", []byte(to))))
		if otherEdits < edits {
			return other
		}
	}
	return lines
}

// addedLines returns the diff that go-udiff would produce from an empty text to text, which must end in a line break.
// It is a shortcut: go-udiff searches for common lines even if one side is empty, and an import prints such a diff for
// every new key.
func addedLines(text string) []string {
	lines := []string{"@@ -0,0 +1 @@"}
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		lines = append(lines, "+"+line)
	}
	if count := len(lines) - 1; count > 1 {
		lines[0] = fmt.Sprintf("@@ -0,0 +1,%d @@", count)
	}
	return lines
}

// hunks returns the lines that follow the header of a unified diff, and the number of added or removed lines.
func hunks(unified string) (lines []string, edits int) {
	_, body, _ := strings.Cut(unified, "+++ after\n")
	lines = strings.Split(strings.TrimSuffix(body, "\n"), "\n")
	for _, line := range lines {
		if strings.HasPrefix(line, "+") || strings.HasPrefix(line, "-") {
			edits++
		}
	}
	return lines, edits
}

// comparableForms converts two different values to the texts that Diff compares: hex dumps, indented JSON, or the
// values themselves. The two texts always differ.
func comparableForms(before, after []byte) (from, to string) {
	if !IsText(before) || !IsText(after) {
		return hex.Dump(before), hex.Dump(after)
	}
	from, fromIsJSON := unfold(before)
	to, toIsJSON := unfold(after)
	if fromIsJSON && toIsJSON && from != to {
		return from, to
	}
	return string(before), string(after)
}

// unfold indents value, and reports whether value is JSON on a single line. It also returns true for an empty value,
// because an empty value stands for a missing key.
func unfold(value []byte) (string, bool) {
	line := bytes.TrimRight(value, "\r\n")
	if bytes.Contains(line, []byte("\n")) {
		return "", false
	}
	indented, ok := Indent(line)
	return string(indented) + string(value[len(line):]), ok || len(value) == 0
}

func terminated(text string) string {
	if text == "" {
		return ""
	}
	return text + "\n"
}
