package top

import (
	"context"
	"io"
	"strings"
)

const (
	keyUp, keyDown, keyRight, keyLeft, keyBackTab = "\x1b[A", "\x1b[B", "\x1b[C", "\x1b[D", "\x1b[Z"

	quitKeys = "qQ\x03\x04\x1c" // with Ctrl-C, Ctrl-D and Ctrl-\
)

// readKeys passes keys on until a quit key or the end of the input. The read cannot be canceled, and ends with the
// process.
func readKeys(ctx context.Context, in io.Reader, keys chan<- string) {
	for buffer := make([]byte, 256); ; {
		n, err := in.Read(buffer)
		if err != nil {
			return
		}
		for typed := string(buffer[:n]); typed != ""; {
			var key string
			key, typed = nextKey(typed)
			if strings.Contains(quitKeys, key) {
				return
			}
			send(ctx, keys, key)
		}
	}
}

// nextKey cuts off one byte or one escape sequence, which may contain a letter: F2 ends with a Q.
func nextKey(typed string) (key, rest string) {
	switch {
	case typed[0] != '\x1b' || len(typed) == 1:
		return typed[:1], typed[1:]
	case typed[1] != '[' && typed[1] != 'O':
		return typed[:2], typed[2:] // with Alt
	}
	end := 2
	for end < len(typed) && typed[end] < '@' {
		end++
	}
	end = min(end+1, len(typed))
	return "\x1b[" + typed[2:end], typed[end:] // some terminals send the arrows with an O
}
