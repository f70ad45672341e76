package values

import (
	"strings"
	"testing"
)

func TestJSONWarning(t *testing.T) {
	const compressed = "\x00k8s\x00\xbd\x9e\xff\x05" + `{"a":1}`
	for _, c := range []struct{ before, after, want string }{
		{`{}`, `{"é":1 "b":2}`, "(line 1, column 8)"},
		{"[1,\n2]", "[1\n 2]", "(line 2, column 2)"},
		{`[]`, ``, "(line 1, column 1)"},
		{compressed, `{`, "no longer JSON"},
		{`{}`, compressed, ""},
		{`{}`, "12\n", ""},
		{`12`, `12s`, ""},
		{``, `{`, ""},
		{`{`, `{{`, ""},
	} {
		got := JSONWarning([]byte(c.before), []byte(c.after))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q to %q: got %q, want %q", c.before, c.after, got, c.want)
		}
	}
}
