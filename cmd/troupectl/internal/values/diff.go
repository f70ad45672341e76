package values

import (
	"bytes"
	"encoding/hex"
	"strings"

	"github.com/aymanbagabas/go-udiff"
)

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
	const headerLines = 2
	unified := udiff.Unified("before", "after", from, to)
	return strings.Split(strings.TrimSuffix(unified, "\n"), "\n")[headerLines:]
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
