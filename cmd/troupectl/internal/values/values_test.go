package values

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestDiff(t *testing.T) {
	for name, c := range map[string]struct{ before, after, want string }{
		"equal":      {"a", "a", ""},
		"one line":   {"a", "b", "@@ -1 +1 @@|-a|+b"},
		"created":    {"", "a", "@@ -0,0 +1 @@|+a"},
		"last break": {"a\n", "a", `@@ -1 +1 @@|-a|+a|\ No newline at end of file`},
		"line ends":  {"a\r\n", "a\n", "@@ -1 +1 @@|-a\r|+a"},
		"JSON":       {`{"a":1,"b":2}`, `{"a":1,"b":3}`, `@@ -1,4 +1,4 @@| {|   "a": 1,|-  "b": 2|+  "b": 3| }`},
		"JSON blank": {`[1]`, `[ 1]`, "@@ -1 +1 @@|-[1]|+[ 1]"},
		"binary":     {"", "\xff", "@@ -0,0 +1 @@|+00000000  ff" + strings.Repeat(" ", 48) + "|.|"},
	} {
		if got := strings.Join(Diff([]byte(c.before), []byte(c.after)), "|"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestDiff_OfManyChangesShowsOnlyThose(t *testing.T) {
	var routes strings.Builder
	for i := range 120 {
		fmt.Fprintf(&routes, "name: route%d\nhost: old\n%s", i, strings.Repeat("option: on\n", 18))
	}
	repeated := strings.Repeat("old\n"+strings.Repeat("same\n", 20), 40)
	for _, before := range []string{routes.String(), repeated} {
		lines := Diff([]byte(before), []byte(strings.ReplaceAll(before, "old", "new")))
		if got, want := strings.Count(strings.Join(lines, "\n"), "\n-"), strings.Count(before, "old"); got != want {
			t.Errorf("%d lines are removed, want %d", got, want)
		}
	}
}

func TestIsSecret(t *testing.T) {
	for key, want := range map[string]bool{
		"/registry/secrets/a/b": true, "secrets/db": true, "/secrets/db": true, "nosecrets/db": false, "/secrets": false,
	} {
		if IsSecret(key) != want {
			t.Errorf("%s: want %v", key, want)
		}
	}
}

func TestIndent(t *testing.T) {
	for value, want := range map[string]string{
		`{"b":12345678901234567890,"a":"[\""}`: "{\n  \"b\": 12345678901234567890,\n  \"a\": \"[\\\"\"\n}",

		"12": "", "{": "", strings.Repeat("[", 9000) + strings.Repeat("]", 9000): "",
	} {
		if got, ok := Indent([]byte(value)); string(got) != want || ok != (want != "") {
			t.Errorf("%.40s: got %.80q, %v", value, got, ok)
		}
	}
}

func TestKeepLineEnds(t *testing.T) {
	for _, c := range []struct{ original, edited, want string }{
		{"a\nb", "a\r\nc\r\n", "a\nc\n"},
		{"a\r\nb", "a\nb\nc", "a\r\nb\r\nc"},
		{"a\r\nb\nc\rd", "A\nB\nC\nD", "A\r\nB\nC\rD"},
		{"a\r\nb\nc\r\n", "b\nc\n", "b\nc\r\n"},
		{"a\r\n", "", ""},
	} {
		if got := KeepLineEnds(c.original, c.edited); got != c.want {
			t.Errorf("%q edited to %q: got %q, want %q", c.original, c.edited, got, c.want)
		}
	}
}

func TestKeepLineEnds_AmongHundredsOfChanges(t *testing.T) {
	var original, want string
	for i := range 1000 {
		line := fmt.Sprint(i, []string{"\n", "\r\n", "\r"}[i%3])
		original += line
		if i%4 != 0 {
			want += line
		}
	}
	if got := KeepLineEnds(original, toLineFeeds.Replace(want)); got != want {
		t.Errorf("got %q", got)
	}
}

func TestRandomTexts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	draw := func() (text string) {
		for range random.IntN(10) {
			text += []string{"a", "[1]", " ", "\n", "\r", "\r\n"}[random.IntN(6)]
		}
		return text
	}
	for range 5000 {
		original := draw()
		edited := toLineFeeds.Replace(draw())
		if got := KeepLineEnds(original, toLineFeeds.Replace(original)); got != original {
			t.Fatalf("%q became %q without an edit", original, got)
		}
		if got := KeepLineEnds(original, edited); toLineFeeds.Replace(got) != edited {
			t.Fatalf("%q edited to %q became %q", original, edited, got)
		}
		if lines := Diff([]byte(original), []byte(edited)); (len(lines) == 0) != (original == edited) {
			t.Fatalf("the diff of %q and %q is %q", original, edited, lines)
		}
	}
}

func TestDecoder(t *testing.T) {
	for decoder, want := range map[Decoder]string{
		"":                    "abc <nil>",
		"tr a-z A-Z":          "ABC <nil>",
		"echo no >&2; exit 3": "abc the decoder failed (exit status 3: no)",

		"head -c 20000000 /dev/zero": "abc the decoder failed (it printed more than 16 MiB)",
	} {
		value, err := decoder.Decode(t.Context(), []byte("abc"))
		if got := fmt.Sprintf("%.20s %v", value, err); got != want {
			t.Errorf("%s: got %q, want %q", decoder, got, want)
		}
	}
	if lines, err := Decoder("echo same").Diff(t.Context(), []byte("a"), []byte("b")); len(lines) == 0 || err != nil {
		t.Errorf("the decoder hid a change: %q, %v", lines, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Decoder("sleep 60 | cat").Decode(ctx, []byte("a")); !strings.Contains(fmt.Sprint(err), "in time") {
		t.Errorf("a decoder that hangs: %v", err)
	}
}
