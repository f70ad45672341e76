package search

import (
	"bytes"
	"encoding/json"
	"regexp/syntax"
	"slices"
	"unicode"

	"troupe/cmd/troupectl/internal/kube"
)

// escapedLines is lines for the strings that a value does not show as they are: the given ones, and those of JSON.
// Somebody who looks for host="db-1" does not know that the value may have it as host=\"db-1\", or in base64. A match
// has the number of the line on which its string begins.
func (p *Pattern) escapedLines(value []byte, escaped []kube.Escaped, limit int) (lines []Line, more int64) {
	if p.anchored { // ^ and $ mean the lines that are shown
		return nil, 0
	}
	// Unescaping takes several times as long as a search.
	if bytes.IndexByte(value, '\\') >= 0 && bytes.Contains(p.fold(value), p.word) {
		escaped = append(escaped, escapedInJSON(value)...)
	}
	number := 1
	counted := 0
	for _, e := range escaped {
		number += bytes.Count(value[counted:e.Offset], []byte("\n"))
		counted = e.Offset
		found, further := p.lines([]byte(e.Text), limit)
		more += further
		for _, line := range found {
			if limit > 0 && len(lines) == limit {
				more++
			} else {
				lines = append(lines, Line{number, line.Excerpt})
			}
		}
	}
	return lines, more
}

func hasAnchor(expression *syntax.Regexp) bool {
	anchors := []syntax.Op{syntax.OpBeginLine, syntax.OpEndLine, syntax.OpBeginText, syntax.OpEndText}
	return slices.Contains(anchors, expression.Op) || slices.ContainsFunc(expression.Sub, hasAnchor)
}

// longestWord returns the longest run of ASCII letters and digits.
func longestWord(text []byte) (longest []byte) {
	separates := func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for word := range bytes.FieldsFuncSeq(text, separates) {
		if len(word) > len(longest) {
			longest = word
		}
	}
	return longest
}

// escapedInJSON returns the strings of a JSON document that have a backslash.
func escapedInJSON(document []byte) (escaped []kube.Escaped) {
	if !json.Valid(document) {
		return nil
	}
	for start := 0; start < len(document); start++ {
		if document[start] != '"' {
			continue
		}
		end := closingQuote(document, start)
		literal := document[start : end+1]
		var text string
		if bytes.IndexByte(literal, '\\') >= 0 && json.Unmarshal(literal, &text) == nil {
			escaped = append(escaped, kube.Escaped{Offset: start, Text: text})
		}
		start = end
	}
	return escaped
}

// closingQuote needs a valid document.
func closingQuote(document []byte, opening int) int {
	i := opening + 1
	for document[i] != '"' {
		if document[i] == '\\' {
			i++
		}
		i++
	}
	return i
}
