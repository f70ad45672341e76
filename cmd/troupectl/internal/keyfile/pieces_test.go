package keyfile

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// comparePieces fails if a file gives another result in pieces than whole. It reports whether the pieces gave one.
func comparePieces(t *testing.T, text string, size int) bool {
	t.Helper()
	lines, err := splitLines(text)
	if err != nil {
		return false
	}
	got, ok := parseInPieces(lines, size)
	if !ok {
		return false
	}
	want, err := parseLines(lines)
	if err != nil || got.Prefix != want.Prefix || !slices.Equal(got.Pairs, want.Pairs) {
		t.Fatalf("pieces of %d lines:\ngot  %+v\nwant %+v, %v\n%s", size, got, want, err, text)
	}
	return true
}

func TestPieces_ReadEveryExport(t *testing.T) {
	text := Header("/p/")
	values := []string{"a", "", "a\n\n  b: c\n", "a\r\nb\r\nc", " a\nb", strings.Repeat("\xff", 200), "a\n\n"}
	for i, value := range values {
		for _, name := range []string{"k", "\xff", strings.Repeat("k", simpleKeyBytesMax)} {
			text += Entry(fmt.Append(nil, name, i), []byte(value))
		}
	}
	for size := 1; size < 20; size++ {
		if !comparePieces(t, text, size) {
			t.Errorf("pieces of %d lines were not used", size)
		}
	}
}

// Each N in a line becomes a name. Most lines are valid only after certain others.
var pieceTestLines = []string{
	"  N: v", "  N: 'v' # c", "  N: |\n    v", "  N: |+\n    v", "  N: >\n    v", "", "# c", "  # c", "    N: v",
	"  ? N\n  : v", "  ?\n    N\n  : v", "  N: \"v\\", "  N: v\"", "  N: !!binary \"AAAA", "  AAAA\"", "  N:",
	"  N: !!str", "  ? N", "  : v", " N: v", "   N: v", "N: v", "  same: v", "  {N: v,", "  N: v}", "  N: v,", "  }",
	"  !!map", "  !", "  - v", "---", "...", "keys:", "prefix: /q/", "%YAML 1.1", "\t", "  N: |", "  ~", "  N: *a",
	"  ? |\n    N\n  : v", "  ? !!str\n    N\n  : v", "  N: !!str\n    'v'", "    v", "  !!str",
	"  !!str N: v", "  &a",
}

func TestPieces_GiveWhatTheWholeFileGives(t *testing.T) {
	headers := []string{start, start, start, "# c\n---\n" + start, "keys:\n", "%TAG !! tag:x,2000:\n---\n" + start,
		"prefix: !!str\n  \"a\nkeys:\n  b\"\nkeys:\n"}
	random := rand.New(rand.NewPCG(1, 0))
	used := 0
	for range 20_000 {
		var text strings.Builder
		text.WriteString(headers[random.IntN(len(headers))])
		for i := range 2 + random.IntN(7) {
			choice := []int{1, 12, len(pieceTestLines)}[random.IntN(3)]
			text.WriteString(strings.ReplaceAll(pieceTestLines[random.IntN(choice)], "N", fmt.Sprint("k", i)) + "\n")
		}
		if comparePieces(t, text.String(), 1+random.IntN(3)) {
			used++
		}
	}
	if used < 1000 {
		t.Errorf("only %d files were read in pieces", used)
	}
	comparePieces(t, start+"  {a: v,\n  b: v}\n# c\n", 2)
}

func FuzzPieces(f *testing.F) {
	f.Add(start+"  a: b\n  c: |\n    d\n  ? e\n  : !!binary AA==\n  f: \"g\\\n    h\"\n", uint8(1))
	f.Fuzz(func(t *testing.T, text string, size uint8) { comparePieces(t, text, 1+int(size%4)) })
}

func TestParse_NamesTheLinesOfALongFile(t *testing.T) {
	var text strings.Builder
	text.WriteString(start)
	const count = 3 * pieceLines
	for i := range count {
		fmt.Fprintf(&text, "  k%d: v\n", i)
	}
	file, err := Parse(text.String())
	if err != nil || len(file.Pairs) != count || file.Pairs[count-1].Line != count+2 {
		t.Fatalf("%d pairs, %v", len(file.Pairs), err)
	}
	for line, want := range map[string]string{"  k1: w": `"k1" is already on line 4`, "  x:": "the value is missing"} {
		_, err := Parse(text.String() + line)
		if !strings.HasPrefix(fmt.Sprint(err), fmt.Sprintf("line %d: %s", count+3, want)) {
			t.Errorf("%q: %v", line, err)
		}
	}
}
