package top

import (
	"context"
	"io"
	"strings"
)

const (
	keyUp, keyDown, keyRight, keyLeft, keyBackTab = "\x1b[A", "\x1b[B", "\x1b[C", "\x1b[D", "\x1b[Z"

	quitKeys = "qQ\x03\x04\x1c" // q, Q, Ctrl-C, Ctrl-D and Ctrl-\
)

// readKeys sends each key press to keys, until it reads a quit key or the end of the input. A blocked read cannot be
// canceled, so it may last until the process exits.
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

// nextKey splits the first key press, which is one byte or one escape sequence, from typed. An escape sequence must
// stay whole, because it may contain a letter: the sequence for F2 ends with Q, which would quit.
func nextKey(typed string) (key, rest string) {
	switch {
	case typed[0] != '\x1b' || len(typed) == 1:
		return typed[:1], typed[1:]
	case typed[1] != '[' && typed[1] != 'O':
		return typed[:2], typed[2:] // a key pressed together with Alt
	}
	end := 2
	for end < len(typed) && typed[end] < '@' {
		end++
	}
	end = min(end+1, len(typed))
	return "\x1b[" + typed[2:end], typed[end:] // some terminals send arrow keys as ESC O instead of ESC [
}
