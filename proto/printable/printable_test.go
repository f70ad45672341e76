package printable_test

import (
	"encoding/json"
	"testing"

	"troupe/proto/printable"
)

func TestLine_EscapesAndDecodesAsBefore(t *testing.T) {
	for raw, want := range map[string]string{
		"plain ü 鍵 😀":        "plain ü 鍵 😀",
		"\u009b31m\x7f":      `\u009b31m\u007f`,
		"a\u202eb\u2066":     `a\u202eb\u2066`,
		"\u200b\u2028\u2029": `\u200b\u2028\u2029`,
		"\U000e0041":         `\udb40\udc41`,
		"\xff\x9b":           `\ufffd\ufffd`,
		`\\` + "\u0085":      `\\\u0085`,
	} {
		line := []byte(`"` + raw + "\"\n")
		got := printable.Line(line)
		if string(got) != `"`+want+"\"\n" {
			t.Errorf("%q became %s", raw, got)
		}
		var before, after string
		if json.Unmarshal(line, &before) != nil || json.Unmarshal(got, &after) != nil || before != after {
			t.Errorf("%q decoded to %q, and now to %q", raw, before, after)
		}
	}
}

func TestString_LeavesNoLineBreak(t *testing.T) {
	if got := printable.String("a\x1b\tb\r\n"); got != `a\u001b\u0009b\u000d\u000a` {
		t.Errorf("got %s", got)
	}
}
