package main

import (
	"bytes"
	"strings"
	"testing"
)

func TestLog_EscapesControlCharactersInEveryFormat(t *testing.T) {
	const raw, escaped = "\x1b\u009b\x7f\u202e\xff", `\u001b\u009b\u007f\u202e\ufffd`
	for _, format := range []string{"json", formatConsole} {
		var out bytes.Buffer
		lines := &lineWriter{format: format, out: &out}
		log := newLogger(lines, newLogLevel("info"))
		log.Info().Str("name", raw).Msg(raw + "\nforged")
		if got := out.String(); strings.Count(got, escaped) != 2 || strings.Count(got, "\n") != 1 {
			t.Errorf("%s: %q", format, got)
		}
	}
}
