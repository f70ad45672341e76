package values

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	anchored "github.com/rogpeppe/go-internal/diff"
)

// exactEditsMax is the number of edits at which go-udiff gives up, and shows the rest as replaced. An anchored diff has
// no such limit, but matches only around unique lines. So beyond this number, the shorter of the two is shown.
const exactEditsMax = 100

// Diff returns the lines of a unified diff, without file names and line breaks. It is empty only for equal values.
// JSON on one line is compared indented, and binary values as hex dumps.
func Diff(before, after []byte) []string {
	if bytes.Equal(before, after) {
		return nil
	}
	from, to := comparableForms(before, after)
	// Most values have no final line break, which is worth a remark only if the other value has one.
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

// addedLines returns go-udiff's diff from nothing to a text that ends in a line break. The library would search for
// common lines even then, and an import shows such a diff for each new key.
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

// hunks returns the lines of a unified diff behind its header, and how many of them are added or removed.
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

// comparableForms turns two different values into two different texts.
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

// unfold indents JSON that stands on one line. An empty value passes too, since it stands for a missing key.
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
