package keyfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// splitLines undoes what editors and shells do to a file: UTF-16, a byte-order mark, other line ends, and a missing
// last one. It returns lines of UTF-8 that each end in a line feed.
func splitLines(data []byte) ([]string, error) {
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		data = fromUTF16(data, binary.LittleEndian)
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		data = fromUTF16(data, binary.BigEndian)
	}
	text := strings.TrimLeft(string(data), "\ufeff")
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	var lines []string
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
		lines = append(lines, line+"\n")
		if !utf8.ValidString(line) {
			return nil, lineError(len(lines), "this is not valid Unicode; save the file as UTF-8")
		}
		if i := strings.IndexFunc(line, needsEscape); i >= 0 {
			r, _ := utf8.DecodeRuneInString(line[i:])
			return nil, fmt.Errorf(`line %d: remove the invisible character %U, or write \u%04x within double quotes`,
				len(lines), r, r)
		}
	}
	return lines, nil
}

// needsEscape includes the characters that only some versions of YAML take for line breaks.
func needsEscape(r rune) bool {
	return unicode.IsControl(r) && r != '\t' || strings.ContainsRune("\u2028\u2029\ufeff\ufffe\uffff", r)
}

// fromUTF16 ends with an invalid byte where its input is invalid. A replacement character would be imported.
func fromUTF16(data []byte, order binary.ByteOrder) (text []byte) {
	for len(data) >= 2 {
		r := rune(order.Uint16(data))
		if utf16.IsSurrogate(r) {
			if len(data) < 4 {
				break
			}
			data = data[2:]
			r = utf16.DecodeRune(r, rune(order.Uint16(data)))
			if r == unicode.ReplacementChar {
				break
			}
		}
		data = data[2:]
		text = utf8.AppendRune(text, r)
	}
	if len(data) > 0 {
		text = append(text, 0xff)
	}
	return text
}
