package search

import (
	"bytes"
	"errors"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// contextBytes is how many bytes of a long line are kept on each side of a match. Of the match itself, twice as many
// bytes are kept.
const contextBytes = 80

// Pattern is what a search looks for within a name or a line. It is not safe for concurrent use.
type Pattern struct {
	// expression is nil if the text can be compared byte by byte, which is many times faster.
	expression *regexp.Regexp
	text       []byte
	ignoreCase bool
	lowered    []byte
	unescaped  []byte
	// anchored is true if the expression refers to the start or the end of a line, as with ^ or $.
	anchored bool
	// spaced is true if the text has a space where indenting JSON inserts one: at the start, or after a colon.
	spaced bool
}

// Syntax holds the options that determine how the text of a pattern is interpreted.
type Syntax struct{ Regexp, IgnoreCase bool }

// Compile returns the pattern for a text.
func (s Syntax) Compile(text string) (*Pattern, error) {
	switch {
	case text == "":
		return nil, errors.New("the text to find is empty")
	case strings.Contains(text, "\n"):
		return nil, errors.New("the text to find must be a single line")
	}
	beyondASCII := utf8.ValidString(text) && utf8.RuneCountInString(text) < len(text)
	spaced := strings.HasPrefix(text, " ") || strings.Contains(text, ": ")
	if !s.Regexp && !(s.IgnoreCase && beyondASCII) {
		p := &Pattern{ignoreCase: s.IgnoreCase, spaced: spaced}
		p.text = bytes.Clone(p.fold([]byte(text)))
		return p, nil
	}
	if !s.Regexp {
		text = regexp.QuoteMeta(text)
	}
	expression, err := regexp.Compile(text) // first without (?i), so that an error quotes what the user typed
	if err == nil && s.IgnoreCase {
		expression, err = regexp.Compile("(?i)" + text)
	}
	if err != nil {
		return nil, err
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	return &Pattern{expression: expression, anchored: hasAnchor(tree), spaced: spaced}, nil
}

// fold converts ASCII letters to lower case if the pattern ignores case. Unlike bytes.ToLower, it never changes the
// length, so offsets stay valid in a binary value.
func (p *Pattern) fold(data []byte) []byte {
	if !p.ignoreCase {
		return data
	}
	p.lowered = append(p.lowered[:0], data...)
	for i, b := range data {
		if 'A' <= b && b <= 'Z' {
			p.lowered[i] = b - 'A' + 'a'
		}
	}
	return p.lowered
}

// index locates the first match.
func (p *Pattern) index(data []byte) (start, end int, found bool) {
	if p.expression == nil {
		start = bytes.Index(p.fold(data), p.text)
		return start, start + len(p.text), start >= 0
	}
	if match := p.expression.FindIndex(data); match != nil {
		return match[0], match[1], true
	}
	return 0, 0, false
}

// First locates the first match within a line of a value.
func (p *Pattern) First(value []byte) (start, end int, found bool) {
	offset := 0
	for line := range bytes.Lines(value) {
		if start, end, found := p.index(bytes.TrimRight(line, "\r\n")); found {
			return offset + start, offset + end, true
		}
		offset += len(line)
	}
	return 0, 0, false
}

// Excerpt is a text, split into its first match and the parts before and after it. It need not be valid UTF-8.
type Excerpt struct{ Before, Match, After string }

func (e Excerpt) String() string { return e.Before + e.Match + e.After }

// Line is a matching line of a value. A long line is shortened, with an ellipsis in place of the omitted text.
type Line struct {
	Number int
	Excerpt
}

// lines returns the first limit matching lines of value, or all of them if limit is 0. more counts the matching lines
// beyond the limit.
func (p *Pattern) lines(value []byte, limit int) (lines []Line, more int64) {
	number := 0
	for line := range bytes.Lines(value) {
		number++
		line = bytes.TrimRight(line, "\r\n")
		switch start, end, found := p.index(line); {
		case !found:
		case limit > 0 && len(lines) == limit:
			more++
		default:
			lines = append(lines, Line{number, Excerpt{
				Before: tail(line[:start], contextBytes),
				Match:  head(line[start:end], 2*contextBytes),
				After:  head(line[end:], contextBytes),
			}})
		}
	}
	return lines, more
}

func head(text []byte, size int) string {
	if len(text) <= size+utf8.UTFMax {
		return string(text)
	}
	return string(text[:nextRune(text, size)]) + "…"
}

func tail(text []byte, size int) string {
	if len(text) <= size+utf8.UTFMax {
		return string(text)
	}
	return "…" + string(text[nextRune(text, len(text)-size):])
}

// nextRune advances offset to the start of the next character if it points into the middle of a UTF-8 character.
func nextRune(text []byte, offset int) int {
	for skipped := 1; skipped < utf8.UTFMax && !utf8.RuneStart(text[offset]); skipped++ {
		offset++
	}
	return offset
}
