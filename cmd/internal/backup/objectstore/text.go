package objectstore

import (
	"bytes"
	"unicode"

	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// plainText undoes the changes that editors and web pages make to keys and certificates: byte order marks, carriage
// returns, curly quotes, invisible characters and special spaces. Rejecting such a file would be worse, because a
// member that cannot read it still serves clients, but has no backup.
func plainText(data []byte) []byte {
	text, _, _ := transform.Bytes(xunicode.BOMOverride(transform.Nop), data) // replaces invalid bytes, and never fails
	return bytes.Map(func(r rune) rune {
		switch {
		case r == '\r':
			return '\n'
		case r == '“' || r == '”':
			return '"'
		case r == '\x1a' || unicode.Is(unicode.Cf, r):
			return -1
		case unicode.Is(unicode.Zs, r):
			return ' '
		}
		return r
	}, bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
}
