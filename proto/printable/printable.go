// Package printable escapes the characters with which a client's key or a peer's name could control the terminal that
// shows a log, or disguise a line of it.
package printable

import (
	"bytes"
	"fmt"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Line replaces control and format characters, line separators and invalid UTF-8 by JSON's \u escapes. A final newline
// stays. A line of compact JSON has such characters only within strings, so it decodes as before. Line returns its
// argument if there is nothing to replace.
func Line(line []byte) []byte {
	text, _ := bytes.CutSuffix(line, []byte{'\n'})
	if !bytes.ContainsFunc(text, needsEscape) {
		return line
	}
	return append(appendEscaped(nil, string(text)), line[len(text):]...)
}

// String is Line for a part of a line: it escapes every newline.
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

// needsEscape covers C0, DEL and C1 (Cc), and bidi overrides and invisible characters (Cf).
func needsEscape(r rune) bool {
	if r <= '~' {
		return r < ' '
	}
	return r == utf8.RuneError || unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}
