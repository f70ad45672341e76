package objectstore

import (
	"bytes"
	"unicode"

	xunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// plainText undoes what editors and web pages do to keys and certificates. A member that cannot read those still
// serves, so a refusal would leave it without a backup.
func plainText(data []byte) []byte {
	text, _, _ := transform.Bytes(xunicode.BOMOverride(transform.Nop), data) // it replaces, and never fails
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
