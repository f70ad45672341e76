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

// This is the only file that produces HTML outside the templates. Every byte of a key or a value that it puts into HTML
// passes through writeText, which escapes it.

const (
	diffLinesMax = 2000
	// diffContextBytes is how much of a long line is shown on each side of its change.
	diffContextBytes = 300
	// colouredMax is the most field names and strings that get a colour in one value.
	colouredMax = 20000
)

// writeText writes text to out, escaped for HTML. A character that would be invisible, or would reorder the text around
// it, is written as a Go escape sequence inside an <i> element. The characters in keep are exempt from that.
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

// nameMarkup returns the HTML that shows a key or another name on one line.
func nameMarkup(name string) template.HTML {
	var out strings.Builder
	writeText(&out, name, "")
	return template.HTML("<bdi>" + out.String() + "</bdi>")
}

// excerptMarkup returns the HTML for a search result in a name or in a line of a value, with the match highlighted.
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

// valueMatch is the range of bytes in a value that a search has matched.
type valueMatch struct{ start, end int }

// locate returns the first match of pattern in value. It returns nil if pattern is nil or does not match.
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

// hexMarkup returns the HTML for a hex dump of value. If m is not nil, the match is highlighted in the dump's column of
// characters.
func hexMarkup(value []byte, m *valueMatch) template.HTML {
	// These constants describe the layout of hex.Dump's output.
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

// mark returns the HTML for text, with the match highlighted so that the page scrolls to it. The function markup adds
// syntax colours to all lines but those of the match. Those lines stay plain, because the match may begin or end inside
// a string that markup would colour as a whole.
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
	// Note explains why the diff does not compare the complete decoded values. It is usually empty.
	Note string
	// Instead is shown in place of Lines, and explains why there are no lines although something has changed.
	Instead string
}

// ofKey sets d.Instead if the diff has no lines because the key is created or deleted with an empty value. existed and
// exists tell whether the key is present before and after the change. ofKey returns d.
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

// pairLines pairs the removed lines of a diff with the added lines that replace them. It does so only where a run of
// removed lines is followed by equally many added lines. The result maps the index of each paired line to the index of
// its partner, in both directions.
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

// changeMarkup returns the HTML for line, and highlights the part in which line differs from other. That is the part
// between their common prefix and their common suffix.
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

// runeStart moves a byte offset in text back to the beginning of the UTF-8 character that contains it.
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
