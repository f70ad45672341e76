package cli

import (
	"strings"
	"testing"
)

func TestReadTyped_KeepsTabsAndLaterLines(t *testing.T) {
	keys := strings.NewReader("p\tw\r" + "\x7faé\x7fb\n" + "wrong\x15one two \x17three\r" + "half\x03\r")
	for _, want := range []string{"p\tw", "ab", "one three"} {
		if got, err := readTyped(keys); got != want || err != nil {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
	if got, err := readTyped(keys); err == nil {
		t.Errorf("got %q after Ctrl-C", got)
	}
}
