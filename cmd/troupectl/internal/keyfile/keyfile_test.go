package keyfile

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

const start = "prefix: /p/\nkeys:\n"

var trailingBlanks = regexp.MustCompile(`[ \t]+\n`)

func asUTF16(text string, order binary.AppendByteOrder) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// expect reads a file in each form in which people save it.
func expect(t *testing.T, text, prefix string, want map[string]string) {
	t.Helper()
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	for form, saved := range map[string]string{
		"unchanged":   text,
		"CRLF":        crlf,
		"CR":          strings.ReplaceAll(text, "\n", "\r"),
		"marked":      "\ufeff" + crlf,
		"UTF-16LE":    asUTF16(crlf, binary.LittleEndian),
		"UTF-16BE":    asUTF16(text, binary.BigEndian),
		"trimmed":     strings.TrimSpace(trailingBlanks.ReplaceAllString(text, "\n")),
		"with spaces": "# ours\n---\n\n" + text + "\n\n",
	} {
		file, err := Parse(saved)
		got := map[string]string{}
		for _, pair := range file.Pairs {
			got[pair.Name] = pair.Value
		}
		if err != nil || file.Prefix != prefix || !maps.Equal(got, want) {
			t.Fatalf("%s: %v\ngot  %q %q\nwant %q %q\n%s", form, err, file.Prefix, got, prefix, want, text)
		}
	}
}

func roundTrip(t *testing.T, prefix, name, value string) {
	text := Header(prefix) + Entry([]byte(name), []byte(value)) + Entry([]byte(name+"2"), []byte(value))
	expect(t, text, prefix, map[string]string{name: value, name + "2": value})
}

func TestEveryByteSurvives(t *testing.T) {
	pieces := strings.Split("\n,\n,\n,\n, , ,\t,a,b,\r,#,:,-,---,...,',\",\\,|,>,&,*,!,?,{,[,%,<<,~,null,no,007,"+
		"é,😀,“,\u00a0,\u0085,\u2028,\ufeff,\ufffd,\uffff,\U000e0001,\x00,\xff,"+strings.Repeat("x", 600), ",")
	random := rand.New(rand.NewPCG(1, 0))
	draw := func() (text string) {
		choice := 1 + random.IntN(len(pieces))
		for range random.IntN(8) {
			text += pieces[(random.IntN(choice+2))%len(pieces)]
		}
		return text
	}
	for _, piece := range pieces {
		roundTrip(t, piece, piece+piece, piece)
		roundTrip(t, "", piece, piece+"\n"+piece)
	}
	for range 2000 {
		roundTrip(t, draw(), draw(), draw())
	}
}

func FuzzFile(f *testing.F) {
	f.Add("name", start+"  a: b\n  c: |\n    d\n  ? e\n  : !!binary AA==\n")
	f.Fuzz(func(t *testing.T, name, value string) {
		roundTrip(t, name, name, value)
		_, err := Parse(value)
		if err != nil && !strings.HasPrefix(err.Error(), "line ") && err.Error() != "it is empty" {
			t.Errorf("no line in %v", err)
		}
	})
}

func TestTextStaysText(t *testing.T) {
	for value, want := range map[string]string{
		"db.local":     `db.local`,
		"007":          `"007"`,
		"No":           `"No"`,
		"":             `""`,
		`{"a":"grün"}`: `'{"a":"grün"}'`,
		"a\n\n\tb\n":   "|\n    a\n\n    \tb",
		"a\r\n b\r\n":  `"a\r\n\` + "\n    " + `\ b\r\n"`,
		"k8s\x00":      "!!binary azhzAA==",
	} {
		if got := Entry([]byte("k"), []byte(value)); got != "  k: "+want+"\n" {
			t.Errorf("%q became %s", value, got)
		}
	}
}

func TestScalarsAreReadAsTyped(t *testing.T) {
	for _, s := range []string{"007", "no", "TRUE", "1.10", "1e3", "0x1F", "1_000", "12:30", "2001-01-01", `C:\n`, "é#b"} {
		expect(t, start+"  "+s+": "+s+" # why\n", "/p/", map[string]string{s: s})
	}
	expect(t, `{"keys": {"a": 1.0, "b": "x"}, "prefix": ""}`+"\n", "", map[string]string{"a": "1.0", "b": "x"})
	expect(t, start, "/p/", nil)
}

func TestEscapesOfJSON(t *testing.T) {
	file, err := Parse(`{"prefix": "\/p\/", "keys": {"a\/b": "\ud83d\uDE00 \\/ \\ud83d\"\u00e9", "c": 1.0}}`)
	want := []Pair{{"a/b", `😀 \/ \ud83d"é`, 1}, {"c", "1.0", 1}}
	if err != nil || file.Prefix != "/p/" || !slices.Equal(file.Pairs, want) {
		t.Errorf("%+v, %v", file, err)
	}
	expect(t, start+`  a: '\/'`+"\n", "/p/", map[string]string{"a": `\/`})
}

func TestRefusalsNameTheLine(t *testing.T) {
	for line, want := range map[string]string{
		`  "a": 2`:            "already on line 3",
		"  !!binary YQ==: 2":  "already on line 3",
		"prefix: /q/":         "already on line 1",
		"  c:":                "missing",
		"  c: #fff":           "missing",
		"  c: ~":              "missing",
		"  c: &x y":           "anchors",
		"  c: *x":             "anchor",
		"  <<: x":             "merges",
		"  c: !x y":           "tags",
		"  c: ! y":            "leading !",
		"  c: x\n    y":       "join",
		"  c: 'x''\n    y'":   "join",
		"  c: \"x\n  d: y\"":  "join",
		"  c: \"\\\n x\n y\"": "join",
		`  c: {"x": 1}`:       "nested",
		"  c: [x]":            "lists",
		"  c: !!binary A":     "base64",
		"  c: “x”":            "typographic",
		"  \u00a0c: x":        "invisible",
		"  c: x\u2028y":       "U+2028",
		"  c: x\r\r":          "U+000D",
		"  c: gr\xfcn":        "UTF-8",
		`  c: "C:\Users"`:     "write a backslash",
		`  c: "\ud83d\ude00"`: "emoji",
		"  c: x: y":           "invalid YAML",
		"  c: 'x":             "invalid YAML",
		"  c: 'x' y":          "invalid YAML",
		" c: x":               "invalid YAML",
		"\tc: x":              "invalid YAML",
		"<<<<<<< HEAD":        "invalid YAML",
		"```":                 "Markdown fence",
		"  c:\u00a0x":         "no-break space",
		"\u00a0\u00a0c: x":    "no-break space",
		"  c: [x\u00a0y]":     "lists",
		"c: x":                "expected",
		"---\nc: x":           "second document",
		Incomplete:            "export",
	} {
		_, err := Parse(start + "  a: 1\n  b: 1\n" + line + "\n# the\n# end\n")
		if got := fmt.Sprint(err); !strings.HasPrefix(got, "line 5: ") || !strings.Contains(got, want) {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
	for _, fence := range []string{"```yaml", "```", "~~~"} {
		_, err := Parse(fence + "\n" + start + "  a: 1\n" + fence[:3] + "\n")
		if !strings.HasPrefix(fmt.Sprint(err), "line 1: this is a Markdown fence") {
			t.Errorf("%s: %v", fence, err)
		}
	}
	wide := asUTF16(start+"  a: 😀", binary.LittleEndian)
	for _, text := range []string{"", "---", "keys:\n  a: b", "prefix: a", "- a", wide[:len(wide)-1], wide[:len(wide)-2]} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
