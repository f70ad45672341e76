package search

import (
	"bytes"

	"troupe/cmd/troupectl/internal/values"
)

// indentedLines is lines for JSON as the console shows it. Somebody who copies "pool": 20 from there does not know that
// the value has it without the blank. A match has the number of its indented line.
func (p *Pattern) indentedLines(value []byte, limit int) (lines []Line, more int64) {
	if !p.spaced {
		return nil, 0
	}
	if p.expression == nil { // spare most values the parsing
		word, _, _ := bytes.Cut(bytes.TrimLeft(p.text, " "), []byte(": "))
		if !bytes.Contains(p.fold(value), word) {
			return nil, 0
		}
	}
	indented, _ := values.Indent(value) // nil unless it is JSON
	return p.lines(indented, limit)
}
