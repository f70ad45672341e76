package cli

import (
	"bytes"
	"io"
	"unicode/utf8"
)

const (
	keyCtrlC  = 0x03
	keyCtrlD  = 0x04
	keyCtrlU  = 0x15
	keyCtrlW  = 0x17
	keyDelete = 0x7f
)

// readTyped reads one line from a terminal in raw mode, and handles the usual editing keys itself. It does not use the
// line editor of x/term for two reasons. That editor drops tabs. It also reads beyond the end of the line, and so loses
// the second of two pasted lines.
func readTyped(terminal io.Reader) (string, error) {
	var line []byte
	var key [1]byte
	for {
		if _, err := io.ReadFull(terminal, key[:]); err != nil {
			return "", err
		}
		switch key[0] {
		case '\r', '\n':
			return string(line), nil
		case keyCtrlC:
			return "", errInterrupted
		case keyCtrlD:
			if len(line) == 0 {
				return "", io.EOF
			}
		case keyDelete, '\b':
			_, size := utf8.DecodeLastRune(line)
			line = line[:len(line)-size]
		case keyCtrlW:
			line = bytes.TrimRight(line, " ")
			line = line[:bytes.LastIndexByte(line, ' ')+1]
		case keyCtrlU:
			line = nil
		default:
			line = append(line, key[0])
		}
	}
}
