package search

import (
	"bytes"

	"troupe/cmd/troupectl/internal/values"
)

// indentedLines returns up to limit matching lines, and counts the rest in more. It searches a JSON value in the
// indented form that the web console displays. A user who copies "pool": 20 from the console should find it even if the
// stored value has no space after the colon. Each match gets its line number in the indented form. The search is
// skipped unless the pattern starts with a space, or has a space after a colon.
func (p *Pattern) indentedLines(value []byte, limit int) (lines []Line, more int64) {
	if !p.spaced {
		return nil, 0
	}
	if p.expression == nil { // a quick test that avoids parsing most values
		word, _, _ := bytes.Cut(bytes.TrimLeft(p.text, " "), []byte(": "))
		if !bytes.Contains(p.fold(value), word) {
			return nil, 0
		}
	}
	indented, _ := values.Indent(value) // nil if the value is not JSON
	return p.lines(indented, limit)
}
