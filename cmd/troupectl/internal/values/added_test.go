package values

import (
	"slices"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"
)

func TestAddedLines_EqualTheDiffOfTheLibrary(t *testing.T) {
	for _, text := range []string{"\n", "a\n", "\n\n", "a\r\n\nb\n", "+++ after\n-\n", strings.Repeat("a\nb\n", 300)} {
		want, _ := hunks(udiff.Unified("before", "after", "", text))
		if got := addedLines(text); !slices.Equal(got, want) {
			t.Errorf("%.20q: got %.20q, want %.20q", text, got, want)
		}
	}
}
