// Package values makes stored values readable for the command line and the console: it decodes, indents and compares
// them. The results may contain any byte, so callers must escape them before display.
package values

import (
	"bytes"
	"encoding/json"
	"unicode"
	"unicode/utf8"
)

// shownBytesMax limits how large one value may become through decoding or indentation.
const shownBytesMax = 16 << 20

// IsText reports whether a value is UTF-8 without control characters other than tabs and line ends.
func IsText(value []byte) bool {
	return utf8.Valid(value) && !bytes.ContainsFunc(value, func(r rune) bool {
		return unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r'
	})
}

// Indent formats a JSON object or array with one element on each line. It changes neither the numbers nor the order of
// fields. It returns false for any other value, and if the indentation would exceed shownBytesMax.
func Indent(value []byte) ([]byte, bool) {
	value = bytes.Trim(value, " \t\r\n")
	if len(value) == 0 || value[0] != '{' && value[0] != '[' || indentationBytes(value) > shownBytesMax {
		return nil, false
	}
	var indented bytes.Buffer
	if json.Indent(&indented, value, "", "  ") != nil {
		return nil, false
	}
	return indented.Bytes(), true
}

// indentationBytes estimates how many spaces Indent would add to value. The total grows with the square of the nesting
// depth: 20 kB of nested brackets would need 200 MB.
func indentationBytes(value []byte) (total int64) {
	var depth int64
	var quoted bool
	for i := 0; i < len(value) && depth >= 0; i++ {
		switch c := value[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
			total += 4 * depth // includes the line of the closing bracket
		case c == '}' || c == ']':
			depth--
		case c == ',':
			total += 2 * depth
		}
	}
	return total
}
