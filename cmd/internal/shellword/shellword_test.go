package shellword

import (
	"os/exec"
	"strings"
	"testing"
	"unicode"
)

func TestQuote_IsPrintableAndSurvivesAShell(t *testing.T) {
	words := []string{"", "é\u202e", "\ufffd", "a\n'b", "\n\n", "\xff\n", "$(false) `false` \\n"}
	for b := range byte(255) {
		words = append(words, string([]byte{b + 1, '7', b + 1}))
	}
	script := []string{`printf '%s\0'`}
	for _, word := range words {
		script = append(script, Quote(word))
		quoted := Quote(strings.TrimRight(word, "\n"))
		if strings.ContainsFunc(quoted, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
			t.Errorf("%q is not printable", quoted)
		}
	}
	out, err := exec.CommandContext(t.Context(), "sh", "-c", strings.Join(script, " ")).Output()
	if err != nil || string(out) != strings.Join(words, "\x00")+"\x00" {
		t.Errorf("the shell has read %q: %v", out, err)
	}
}
