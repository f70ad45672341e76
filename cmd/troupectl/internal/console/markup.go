package console

import (
	"encoding/hex"
	"html"
	"html/template"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/search"
)

// This file alone makes HTML outside the templates. Every byte of a key or a value in it passes through writeText.

const (
	diffLinesMax = 2000
	// diffContextBytes is how much of a long line is shown on each side of its change.
	diffContextBytes = 300
	// colouredMax is how many names and strings of a value get a colour.
	colouredMax = 20000
)

// writeText escapes text for HTML. What would be invisible or reorder its neighbours becomes a marked Go escape, except
// for the characters in keep.
func writeText(out *strings.Builder, text, keep string) {
	visible := func(r rune) bool {
		return r != utf8.RuneError && (unicode.IsGraphic(r) || strings.ContainsRune(keep, r))
	}
	for text != "" {
		rest := strings.TrimLeftFunc(text, visible)
		out.WriteString(html.EscapeString(text[:len(text)-len(rest)]))
		text = strings.TrimLeftFunc(rest, func(r rune) bool { return !visible(r) })
		if invisible := rest[:len(rest)-len(text)]; invisible != "" {
			out.WriteString("<i>" + html.EscapeString(cli.Text(invisible)) + "</i>")
		}
	}
}

func writeElement(out *strings.Builder, open, text, end string) {
	out.WriteString(open)
	writeText(out, text, "\n\t")
	out.WriteString(end)
}

// nameMarkup shows a key or another name on one line.
func nameMarkup(name string) template.HTML {
	var out strings.Builder
	writeText(&out, name, "")
	return template.HTML("<bdi>" + out.String() + "</bdi>")
}

// excerptMarkup marks the match in a name or a line.
func excerptMarkup(e search.Excerpt) template.HTML {
	var out strings.Builder
	writeText(&out, e.Before, "")
	out.WriteString("<mark>")
	writeText(&out, e.Match, "")
	out.WriteString("</mark>")
	writeText(&out, e.After, "")
	return template.HTML("<bdi>" + out.String() + "</bdi>")
}

func textMarkup(text string) template.HTML {
	var out strings.Builder
	writeElement(&out, "", text, "")
	return template.HTML(out.String())
}

// valueMatch is where a search's text stands in a value.
type valueMatch struct{ start, end int }

// locate returns nil without a pattern or a match.
func locate(pattern *search.Pattern, value []byte) *valueMatch {
	if pattern == nil {
		return nil
	}
	start, end, found := pattern.First(value)
	if !found {
		start, end, found = pattern.FirstEscaped(value)
	}
	if !found {
		return nil
	}
	return &valueMatch{start, end}
}

// hexMarkup shows a hex dump. It marks a match, which may be nil, in the column of characters.
func hexMarkup(value []byte, m *valueMatch) template.HTML {
	// The layout is that of hex.Dump.
	const rowBytes, rowWidth, charactersAt = 16, 79, 61
	dump := hex.Dump(value)
	var out strings.Builder
	done := 0
	if m != nil {
		open := `<mark id="match" class="passed">`
		for at := m.start; at < m.end; {
			count := min(m.end-at, rowBytes-at%rowBytes)
			first := at/rowBytes*rowWidth + charactersAt + at%rowBytes
			writeElement(&out, "", dump[done:first], "")
			done = first + count
			writeElement(&out, open, dump[first:done], "</mark>")
			open = `<mark class="passed">`
			at += count
		}
	}
	writeElement(&out, "", dump[done:], "")
	return template.HTML(out.String())
}

// mark shows a text with its match, to which the page scrolls. That line has no colours: a match can cut a string.
func (m *valueMatch) mark(text string, markup func(string) template.HTML) template.HTML {
	lineStart := strings.LastIndexByte(text[:m.start], '\n') + 1
	restOfLine, _, _ := strings.Cut(text[m.end:], "\n")
	return markup(text[:lineStart]) + textMarkup(text[lineStart:m.start]) +
		`<mark id="match" class="passed">` + textMarkup(text[m.start:m.end]) + "</mark>" +
		textMarkup(restOfLine) + markup(text[m.end+len(restOfLine):])
}

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// jsonMarkup colours the field names and strings of indented JSON.
func jsonMarkup(text string) template.HTML {
	var out strings.Builder
	done := 0
	for _, match := range jsonString.FindAllStringIndex(text, colouredMax) {
		writeElement(&out, "", text[done:match[0]], "")
		done = match[1]
		open := `<span class="string">`
		if strings.HasPrefix(text[done:], ":") {
			open = `<span class="field">`
		}
		writeElement(&out, open, text[match[0]:done], "</span>")
	}
	writeElement(&out, "", text[done:], "")
	return template.HTML(out.String())
}

var yamlField = regexp.MustCompile(`(?m)^[ -]*([\w./:-]+):(?: |$)`)

// yamlMarkup colours the field names of YAML.
func yamlMarkup(text string) template.HTML {
	var out strings.Builder
	done := 0
	for _, match := range yamlField.FindAllStringSubmatchIndex(text, colouredMax) {
		writeElement(&out, "", text[done:match[2]], "")
		done = match[3]
		writeElement(&out, `<span class="field">`, text[match[2]:done], "</span>")
	}
	writeElement(&out, "", text[done:], "")
	return template.HTML(out.String())
}

// diffView is a unified diff.
type diffView struct {
	Lines   []diffLine
	Omitted int64
	// Note says why the diff is not that of the decoded values.
	Note string
	// Instead says why there are no lines, although the values differ.
	Instead string
}

// ofKey explains a diff without lines, if the key is created or deleted with an empty value.
func (d *diffView) ofKey(existed, exists bool) *diffView {
	switch {
	case len(d.Lines) > 0 || existed == exists:
	case exists:
		d.Instead = "The key is new, and its value is empty."
	default:
		d.Instead = "The deleted value is empty."
	}
	return d
}

type diffLine struct {
	Kind   string
	Markup template.HTML
}

var diffKinds = map[byte]string{'+': "added", '-': "removed", ' ': "same", '@': "remark", '\\': "remark"}

func newDiffView(lines []string) *diffView {
	shown := lines[:min(len(lines), diffLinesMax)]
	view := &diffView{Omitted: int64(len(lines) - len(shown))}
	partners := pairLines(shown)
	for i, line := range shown {
		markup := textMarkup(line)
		if partner, paired := partners[i]; paired {
			markup = textMarkup(line[:1]) + changeMarkup(line[1:], shown[partner][1:])
		}
		view.Lines = append(view.Lines, diffLine{diffKinds[line[0]], markup})
	}
	return view
}

// pairLines maps removed lines to the added ones that replace them, and back, where both are equally many.
func pairLines(lines []string) map[int]int {
	run := func(from int, sign byte) (n int) {
		for from+n < len(lines) && lines[from+n][0] == sign {
			n++
		}
		return n
	}
	partners := map[int]int{}
	for i := 0; i < len(lines); i++ {
		removed := run(i, '-')
		if removed > 0 && run(i+removed, '+') == removed {
			for j := i; j < i+removed; j++ {
				partners[j] = j + removed
				partners[j+removed] = j
			}
		}
		i += removed
	}
	return partners
}

// changeMarkup marks the part of a line that the other lacks.
func changeMarkup(line, other string) template.HTML {
	start := runeStart(line, commonPrefixBytes(line, other))
	end := len(line)
	for end > start {
		_, size := utf8.DecodeLastRuneInString(line[start:end])
		if !strings.HasSuffix(other[start:], line[end-size:end]) {
			break
		}
		end -= size
		other = other[:len(other)-size]
	}
	before := line[:start]
	if start > diffContextBytes {
		before = "…" + before[runeStart(before, start-diffContextBytes):]
	}
	return textMarkup(before) + "<mark>" + textMarkup(line[start:end]) + "</mark>" +
		textMarkup(shorten(line[end:], diffContextBytes))
}

func commonPrefixBytes(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

// runeStart moves an offset back to the beginning of its character.
func runeStart(text string, offset int) int {
	for i := offset; i >= 0 && i > offset-utf8.UTFMax; i-- {
		if i == len(text) || utf8.RuneStart(text[i]) {
			return i
		}
	}
	return offset
}

func shorten(text string, bytes int) string {
	if len(text) <= bytes {
		return text
	}
	return text[:runeStart(text, bytes)] + "…"
}
