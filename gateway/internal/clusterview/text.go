package clusterview

import (
	"cmp"
	"strconv"
	"strings"
	"unicode/utf8"

	"troupe/proto"
)

const (
	nameRunesMax = 64
	textRunesMax = 300
)

// Name returns a member's name in a form that is safe to display, or its ID if it has none.
func Name(m *proto.Member) string { return cmp.Or(printable(m.Name, nameRunesMax), m.ID.String()) }

// printable shortens text, and quotes it if it has control or formatting characters or invalid UTF-8.
func printable(text string, runesMax int) string {
	runes := 0
	for i := range text {
		runes++
		if runes > runesMax {
			text = text[:i] + "…"
			break
		}
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
