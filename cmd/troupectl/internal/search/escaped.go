package search

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"troupe/cmd/troupectl/internal/kube"
)

// lowSurrogateMin is the lowest code of the second half of a UTF-16 surrogate pair.
const lowSurrogateMin = 0xdc00

// escapedLines returns up to limit matching lines, and counts the rest in more. It searches the unescaped text of
// strings that a value stores in escaped or encoded form. These are the strings in escaped, which come from decoding a
// Kubernetes object, and the strings of a JSON value. A user who searches for host="db-1" should find it even if the
// value has it as host=\"db-1\", or in base64. Each match gets the number of the line on which its string begins. A
// pattern with ^ or $ finds nothing here.
func (p *Pattern) escapedLines(value []byte, escaped []kube.Escaped, limit int) (lines []Line, more int64) {
	if p.anchored { // ^ and $ refer to the displayed lines, not to the lines inside a string
		return nil, 0
	}
	if p.mayMatchInJSON(value) {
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

// FirstEscaped is like First, but searches the unescaped text of the JSON strings that contain escapes. start and end
// are offsets in document.
func (p *Pattern) FirstEscaped(document []byte) (start, end int, found bool) {
	if p.anchored || !p.mayMatchInJSON(document) {
		return 0, 0, false
	}
	for _, e := range escapedInJSON(document) {
		if start, end, found := p.First([]byte(e.Text)); found {
			first := e.Offset + 1
			literal := document[first:closingQuote(document, e.Offset)]
			return first + escapedOffset(literal, start), first + escapedOffset(literal, end), true
		}
	}
	return 0, 0, false
}

// escapedOffset converts an offset in the unescaped text of a JSON string to the offset in literal, which is the string
// as it is written in JSON, without its quotes.
func escapedOffset(literal []byte, offset int) (escaped int) {
	for offset > 0 && escaped < len(literal) {
		r, size := utf8.DecodeRune(literal[escaped:])
		if r == '\\' {
			r, size = unescape(literal[escaped+1:])
			size++
		}
		escaped += size
		if utf16.IsSurrogate(r) {
			offset -= utf8.UTFMax / 2
		} else {
			offset -= utf8.RuneLen(r)
		}
	}
	return escaped
}

func hasAnchor(expression *syntax.Regexp) bool {
	anchors := []syntax.Op{syntax.OpBeginLine, syntax.OpEndLine, syntax.OpBeginText, syntax.OpEndText}
	return slices.Contains(anchors, expression.Op) || slices.ContainsFunc(expression.Sub, hasAnchor)
}

// mayMatchInJSON is a quick test of whether the pattern could match inside an escaped JSON string of value. It avoids
// parsing most values, which takes several times as long as searching them.
func (p *Pattern) mayMatchInJSON(value []byte) bool {
	value = bytes.TrimSpace(value)
	if bytes.IndexByte(value, '\\') < 0 || !strings.Contains(`{["`, string(value[:1])) {
		return false
	}
	p.unescaped = appendUnescaped(p.unescaped[:0], value)
	_, _, found := p.index(p.unescaped)
	return found
}

// appendUnescaped appends text to out, with each JSON escape replaced by its character. It does not parse the JSON
// structure.
func appendUnescaped(out, text []byte) []byte {
	var highSurrogate rune
	for {
		plain, escape, _ := bytes.Cut(text, []byte(`\`))
		out = append(out, plain...)
		if len(escape) == 0 {
			return out
		}
		r, size := unescape(escape)
		text = escape[size:]
		switch {
		case !utf16.IsSurrogate(r):
			out = utf8.AppendRune(out, r)
		case r < lowSurrogateMin:
			highSurrogate = r
		default:
			out = utf8.AppendRune(out, utf16.DecodeRune(highSurrogate, r))
		}
	}
}

// unescape decodes one JSON escape, given the bytes after its backslash. It returns the character, and the number of
// bytes used.
func unescape(escape []byte) (r rune, size int) {
	if i := strings.IndexByte("bfnrt", escape[0]); i >= 0 {
		return rune("\b\f\n\r\t"[i]), 1
	}
	var code [2]byte
	if escape[0] == 'u' && len(escape) > 4 {
		if _, err := hex.Decode(code[:], escape[1:5]); err == nil {
			return rune(binary.BigEndian.Uint16(code[:])), 5
		}
	}
	return rune(escape[0]), 1
}

// escapedInJSON returns the unescaped text and the offset of each string in a JSON document that contains a backslash.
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

// closingQuote returns the offset of the quote that ends the JSON string starting at opening. The document must be
// valid JSON.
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
