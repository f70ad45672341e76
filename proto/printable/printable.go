// Package printable escapes control characters in log output. Without that, a client's key or a peer's name could
// control the terminal that shows the log, or disguise a log line.
package printable

import (
	"bytes"
	"fmt"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Line replaces control characters, format characters, line separators and invalid UTF-8 with JSON's \u escapes. It
// keeps a final newline. Compact JSON has such characters only inside strings, so a line of JSON still decodes to the
// same value. Line returns its argument if there is nothing to replace.
func Line(line []byte) []byte {
	text, _ := bytes.CutSuffix(line, []byte{'\n'})
	if !bytes.ContainsFunc(text, needsEscape) {
		return line
	}
	return append(appendEscaped(nil, string(text)), line[len(text):]...)
}

// String is like Line, but for a part of a line, so it also escapes a final newline.
func String(text string) string { return string(appendEscaped(nil, text)) }

func appendEscaped(out []byte, text string) []byte {
	for _, r := range text {
		if !needsEscape(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

// needsEscape reports whether r is a control character (Unicode category Cc: C0, DEL and C1), a format character (Cf,
// such as bidi overrides and invisible characters), a line or paragraph separator, or invalid UTF-8.
func needsEscape(r rune) bool {
	if r <= '~' {
		return r < ' '
	}
	return r == utf8.RuneError || unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}
